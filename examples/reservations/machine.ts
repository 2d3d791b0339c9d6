/** Seat reservations with expiring holds and a confirmation mail. To run them, see server.ts. */
import process from "node:process";
import { defineStateMachine } from "raft";
import { z } from "zod";

interface Booking {
  status: "held" | "booked" | "mailed";
  /** A secret that only the holder of the seat knows. */
  token: string;
}

const SEATS = [..."ABCD"].flatMap((row) => [1, 2, 3, 4, 5, 6].map((number) => row + number));
const seat = z.enum(SEATS);
const hold = z.object({ seat, seconds: z.int().min(1).max(600).default(30) });
const ticket = z.object({ seat, email: z.email() });
const confirmation = ticket.extend({ token: z.string() });

export default defineStateMachine({ bookings: new Map<string, Booking>() })
  // The leader retries an effect until it succeeds. The id lets the mail service drop a repeat.
  .effect("mail", ticket, async (input, { id, signal }) => {
    const [url, body] = [process.env["MAIL_URL"], JSON.stringify(input)];
    if (url === undefined) return console.log(`mail ${id}: ${body}`);
    const headers = { "Content-Type": "application/json", "Idempotency-Key": id };
    const response = await fetch(url, { method: "POST", headers, body, signal });
    await response.body?.cancel();
    if (!response.ok) throw new Error(`The mail service responded with ${response.status}`);
  }, {
    outcome: ({ bookings }, { ok, input }) => {
      if (ok) bookings.get(input.seat)!.status = "mailed";
    },
  })
  .command("expire", seat, ({ bookings }, seat) => bookings.delete(seat))
  .command("hold", hold, ({ bookings }, { seat, seconds }, { schedule }) => {
    if (bookings.has(seat)) throw new Error(`Seat ${seat} is taken`);
    const token = crypto.randomUUID();
    bookings.set(seat, { status: "held", token });
    schedule.expire(seat, { key: `hold/${seat}`, afterMs: seconds * 1_000 });
    return { seat, token, seconds };
  })
  .command("confirm", confirmation, ({ bookings }, { seat, token, email }, { cancel, effects }) => {
    const booking = bookings.get(seat);
    if (booking?.token !== token) throw new Error(`You no longer hold seat ${seat}`);
    if (booking.status !== "held") throw new Error(`You have already booked seat ${seat}`);
    booking.status = "booked";
    cancel(`hold/${seat}`);
    effects.mail({ seat, email });
    return { seat, email };
  })
  .query("seats", ({ bookings }) => {
    return Object.fromEntries(SEATS.map((seat) => [seat, bookings.get(seat)?.status ?? "free"]));
  });
