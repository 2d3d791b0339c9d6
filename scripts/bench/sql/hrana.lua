-- A wrk script that repeats a transaction over Hrana, and prints "COUNT SECONDS".
-- Arguments: SECONDS KEYS WRITE REQUESTS..., with a JSON list of Hrana requests for each round trip.
-- WRITE is empty, or a list that replaces every 50th transaction.
local ffi = require("ffi")
ffi.cdef("int clock_gettime(int, long *);")
local time = ffi.new("long[2]")
local function now()
  ffi.C.clock_gettime(1, time)
  return tonumber(time[0]) + tonumber(time[1]) / 1e9
end

local seconds, keys, write, steps, start, head
-- Only one write transaction is open at a time, and any connection can continue it.
local baton, step, key = nil, 1, nil
-- wrk calls request() once without sending the result.
local started, finished = -1, 0

function init(args)
  seconds, keys, steps, start = tonumber(args[1]), tonumber(args[2]), { unpack(args, 4) }, now()
  write = args[3]
  head = "POST /v2/pipeline HTTP/1.1\r\nHost: " .. wrk.headers["Host"] ..
    "\r\nContent-Type: application/json\r\nContent-Length: "
end

local function post(stream, requests, value)
  local body = '{"baton":' .. stream .. ',"requests":' .. requests:gsub("KEY", value) .. "}"
  return head .. #body .. "\r\n\r\n" .. body
end

function request()
  if baton then
    if step == 1 then key = math.random(keys) end
    local text = post(baton, steps[step + 1], key)
    baton, step = nil, step % (#steps - 1) + 1
    return text
  end
  -- Let the pending transactions finish, so that the count is exact.
  if now() - start > seconds then
    if finished < started then return "" end
    print(finished .. " " .. now() - start)
    os.exit(0)
  end
  started = started + 1
  if write ~= "" and started % 50 == 0 then return post("null", write, math.random(keys)) end
  return post("null", steps[1], math.random(keys))
end

function response(status, _, body)
  if status ~= 200 or body:find('"message"', 1, true) then
    io.stderr:write(body)
    os.exit(1)
  end
  local received = body:match('^{"baton":("[^"]+")')
  if received then baton = received else finished = finished + 1 end
end
