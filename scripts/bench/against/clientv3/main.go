// A load generator that uses etcd's Go client (clientv3, from Debian's golang-etcd-server-dev). It
// takes a JSON plan (see ../../load_plan.ts), and prints results in the format of `raft bench`.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"runtime/debug"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"google.golang.org/grpc"
)

const preloadInFlight = 256

// This program has a tiny heap. With Go's default, it would collect garbage far more often than a
// real application does.
const garbagePercent = 400

type plan struct {
	Operation   string `json:"operation"`
	Endpoint    string `json:"endpoint"`
	Clients     int    `json:"clients"`
	InFlight    int    `json:"inFlight"`
	ValueBytes  int    `json:"valueBytes"`
	Keys        int    `json:"keys"`
	WarmUpMs    int64  `json:"warmUpMs"`
	DurationMs  int64  `json:"durationMs"`
	Count       *int64 `json:"count"`
	SkipPreload bool   `json:"skipPreload"`
}

type document struct {
	plan
	Seconds      float64 `json:"seconds"`
	Operations   int     `json:"operations"`
	Errors       int64   `json:"errors"`
	OpsPerSecond int     `json:"opsPerSecond"`
	P50Micros    int64   `json:"p50Micros"`
	P95Micros    int64   `json:"p95Micros"`
	P99Micros    int64   `json:"p99Micros"`
	P999Micros   int64   `json:"p999Micros"`
	MaxMicros    int64   `json:"maxMicros"`
	FirstError   string  `json:"firstError,omitempty"`
}

func fail(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// dice is a xorshift generator for keys. A math/rand source would need 5 KiB per worker.
type dice uint64

func (state *dice) next(sides int) int {
	*state ^= *state << 13
	*state ^= *state >> 7
	*state ^= *state << 17
	return int(uint64(*state) % uint64(sides))
}

// preload writes every key once, so that reads find a value.
func preload(clients []*clientv3.Client, keys []string, value string) {
	var next int64 = -1
	var group sync.WaitGroup
	for worker := 0; worker < preloadInFlight; worker++ {
		group.Add(1)
		go func(client *clientv3.Client) {
			defer group.Done()
			for number := atomic.AddInt64(&next, 1); number < int64(len(keys)); number = atomic.AddInt64(&next, 1) {
				_, err := client.Put(context.Background(), keys[number], value)
				fail(err)
			}
		}(clients[worker%len(clients)])
	}
	group.Wait()
}

func main() {
	var load plan
	fail(json.Unmarshal([]byte(os.Args[1]), &load))
	debug.SetGCPercent(garbagePercent)
	value := strings.Repeat("v", load.ValueBytes)
	keys := make([]string, load.Keys)
	for number := range keys {
		keys[number] = fmt.Sprintf("k%015d", number)
	}
	clients := make([]*clientv3.Client, load.Clients)
	for i := range clients {
		client, err := clientv3.New(clientv3.Config{
			Endpoints:   []string{load.Endpoint},
			DialTimeout: 10 * time.Second,
			DialOptions: []grpc.DialOption{grpc.WithBlock()},
		})
		fail(err)
		clients[i] = client
	}
	if load.Operation == "get" && !load.SkipPreload {
		preload(clients, keys, value)
	}

	begin := time.Now().Add(time.Duration(load.WarmUpMs) * time.Millisecond)
	end := begin.Add(time.Duration(load.DurationMs) * time.Millisecond)
	var errors, started int64
	var firstError atomic.Value
	micros := make([][]int64, load.InFlight)
	var group sync.WaitGroup
	for worker := range micros {
		group.Add(1)
		go func(worker int) {
			defer group.Done()
			client := clients[worker%len(clients)]
			random := dice(time.Now().UnixNano() + int64(worker)<<32)
			for {
				called := time.Now()
				if called.After(end) || load.Count != nil && atomic.AddInt64(&started, 1) > *load.Count {
					return
				}
				var err error
				if load.Operation == "get" {
					_, err = client.Get(context.Background(), keys[random.next(len(keys))])
				} else {
					_, err = client.Put(context.Background(), keys[random.next(len(keys))], value)
				}
				answered := time.Now()
				if err != nil {
					firstError.CompareAndSwap(nil, err.Error())
					atomic.AddInt64(&errors, 1)
				} else if answered.After(begin) && answered.Before(end) {
					micros[worker] = append(micros[worker], answered.Sub(called).Microseconds())
				}
			}
		}(worker)
	}
	time.Sleep(time.Until(begin))
	fmt.Fprintln(os.Stderr, "measuring")
	group.Wait()

	seconds := time.Since(begin).Seconds()
	if limit := end.Sub(begin).Seconds(); seconds > limit {
		seconds = limit
	}
	var all []int64
	for _, some := range micros {
		all = append(all, some...)
	}
	sort.Slice(all, func(i, j int) bool { return all[i] < all[j] })
	at := func(part float64) int64 {
		if len(all) == 0 {
			return 0
		}
		return all[int(part*float64(len(all)-1))]
	}
	first, _ := firstError.Load().(string)
	fail(json.NewEncoder(os.Stdout).Encode(document{
		plan: load, Seconds: seconds, Operations: len(all), Errors: errors, FirstError: first,
		OpsPerSecond: int(float64(len(all)) / seconds),
		P50Micros:    at(.5), P95Micros: at(.95), P99Micros: at(.99), P999Micros: at(.999), MaxMicros: at(1),
	}))
}
