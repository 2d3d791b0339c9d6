// go_tests.ts adds this file to etcd's integration tests. Some tests expect exact revisions. etcd
// increments its revision by one for each change, but our revisions are log indexes. This file
// translates between the two.
package integration

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/clientv3"
	"google.golang.org/grpc"
)

const changeTimeout = 30 * time.Second

// revisionCounter lists the revisions that changed a key, in order.
type revisionCounter struct {
	sync.Mutex
	known   []int64
	changed chan struct{}
}

// countRevisions watches all keys of an empty node. It returns nil if translation is disabled.
func countRevisions(t testing.TB, endpoint string) (counter *revisionCounter, end func()) {
	if os.Getenv("REDIRECT_COUNTED") == "" {
		return nil, func() {}
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		t.Fatal(err)
	}
	counter = &revisionCounter{changed: make(chan struct{})}
	changes := client.Watch(context.Background(), "", clientv3.WithPrefix(), clientv3.WithRev(1))
	go func() {
		for response := range changes {
			counter.Lock()
			for _, event := range response.Events {
				last := len(counter.known) - 1
				if last < 0 || counter.known[last] < event.Kv.ModRevision {
					counter.known = append(counter.known, event.Kv.ModRevision)
				}
			}
			close(counter.changed)
			counter.changed = make(chan struct{})
			counter.Unlock()
		}
	}()
	return counter, func() { client.Close() }
}

// theirs translates our revision to etcd's. It waits until the watch has reached the revision.
func (c *revisionCounter) theirs(revision int64) int64 {
	late := time.After(changeTimeout)
	for revision > 1 {
		c.Lock()
		place := sort.Search(len(c.known), func(i int) bool { return c.known[i] >= revision })
		isKnown := place < len(c.known) && c.known[place] == revision
		changed := c.changed
		c.Unlock()
		if isKnown {
			return int64(place) + 2
		}
		select {
		case <-changed:
		case <-late:
			panic(fmt.Sprintf("nothing has changed at revision %d", revision))
		}
	}
	return revision
}

// ours translates etcd's revision to ours. A future revision keeps its distance from the latest.
func (c *revisionCounter) ours(revision int64) int64 {
	c.Lock()
	defer c.Unlock()
	place := int(revision) - 2
	if place < 0 || len(c.known) == 0 {
		return revision
	}
	if place < len(c.known) {
		return c.known[place]
	}
	last := len(c.known) - 1
	return c.known[last] + int64(place-last)
}

// dialOptions makes a client translate revisions.
func (c *revisionCounter) dialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string,
			request, reply interface{}, conn *grpc.ClientConn,
			invoke grpc.UnaryInvoker, options ...grpc.CallOption,
		) error {
			err := invoke(ctx, method, c.request(request), reply, conn, options...)
			if err == nil {
				mapRevisions(reflect.ValueOf(reply), c.theirs)
			}
			return err
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, description *grpc.StreamDesc,
			conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			stream, err := open(ctx, description, conn, method, options...)
			if err != nil {
				return nil, err
			}
			return &countedStream{stream, c}, nil
		}),
	}
}

type countedStream struct {
	grpc.ClientStream
	counter *revisionCounter
}

func (s *countedStream) SendMsg(message interface{}) error {
	return s.ClientStream.SendMsg(s.counter.request(message))
}

func (s *countedStream) RecvMsg(message interface{}) error {
	err := s.ClientStream.RecvMsg(message)
	if err == nil {
		mapRevisions(reflect.ValueOf(message), s.counter.theirs)
	}
	return err
}

// request translates a copy of the message, because a client may send the original again.
func (c *revisionCounter) request(message interface{}) interface{} {
	bytes, err := message.(interface{ Marshal() ([]byte, error) }).Marshal()
	if err != nil {
		panic(err)
	}
	copied := reflect.New(reflect.TypeOf(message).Elem())
	if err := copied.Interface().(interface{ Unmarshal([]byte) error }).Unmarshal(bytes); err != nil {
		panic(err)
	}
	mapRevisions(copied, c.ours)
	return copied.Interface()
}

// mapRevisions translates every field whose name marks it as a revision.
func mapRevisions(value reflect.Value, change func(int64) int64) {
	switch value.Kind() {
	case reflect.Ptr, reflect.Interface:
		if !value.IsNil() {
			mapRevisions(value.Elem(), change)
		}
	case reflect.Slice:
		for i := 0; i < value.Len() && value.Type().Elem().Kind() != reflect.Uint8; i++ {
			mapRevisions(value.Index(i), change)
		}
	case reflect.Struct:
		for i := 0; i < value.NumField(); i++ {
			field := value.Field(i)
			if field.Kind() != reflect.Int64 {
				mapRevisions(field, change)
			} else if strings.HasSuffix(value.Type().Field(i).Name, "Revision") {
				field.SetInt(change(field.Int()))
			}
		}
	}
}
