// go_tests.ts adds this file to etcd's integration tests. When a test creates an etcd cluster, this
// file redirects its clients to our nodes.
package integration

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/api/v3rpc"
)

const leaderTimeout = 60 * time.Second

// maxRequestBytes is the highest request size limit that a node accepts.
const maxRequestBytes = 9 * 1024 * 1024

var redirects = struct {
	sync.Mutex
	nextPort int
	// Maps the socket of an etcd member to the address of the node that replaces it.
	nodes map[string]string
	// The revision translator of each node.
	counters map[string]*revisionCounter
	// The function that stops the nodes of each cluster.
	ends map[*cluster]func()
}{nodes: map[string]string{}, counters: map[string]*revisionCounter{}, ends: map[*cluster]func(){}}

func init() {
	redirects.nextPort, _ = strconv.Atoi(os.Getenv("REDIRECT_PORT"))
}

// address returns a loopback address that no cluster of this process has used.
func address() string {
	redirects.Lock()
	defer redirects.Unlock()
	redirects.nextPort++
	return fmt.Sprintf("127.0.0.1:%d", redirects.nextPort)
}

// redirect starts $REDIRECT_NODES nodes, and distributes the etcd members among them.
func (c *cluster) redirect(t testing.TB) {
	folder, err := os.MkdirTemp("", "redirects")
	if err != nil {
		t.Fatal(err)
	}
	count, _ := strconv.Atoi(os.Getenv("REDIRECT_NODES"))
	var clients, peers []string
	for id := 1; id <= count; id++ {
		clients = append(clients, address())
		peers = append(peers, fmt.Sprintf("%d=%s", id, address()))
	}
	var nodes []*exec.Cmd
	endCounter := func() {}
	redirects.Lock()
	redirects.ends[c] = func() {
		endCounter()
		for _, node := range nodes {
			node.Process.Kill()
			node.Wait()
		}
		if t != nil && t.Failed() {
			log, _ := os.ReadFile(folder + "/1.log")
			t.Logf("node 1:\n%s", log)
		}
		os.RemoveAll(folder)
	}
	redirects.Unlock()
	for i, client := range clients {
		id, listen, _ := strings.Cut(peers[i], "=")
		node := exec.Command(os.Getenv("REDIRECT_BINARY"), "start", "--id", id, "--data", folder+"/"+id,
			"--listen", listen, "--peers", strings.Join(peers, ","), "--etcd", client,
			"--log-format", "text")
		if wanted := c.Members[0].MaxRequestBytes; wanted < maxRequestBytes {
			node.Args = append(node.Args, "--etcd-max-request-bytes", fmt.Sprint(wanted))
		}
		if interval := v3rpc.GetProgressReportInterval(); interval < time.Minute {
			often := fmt.Sprintf("%dms", interval.Milliseconds())
			node.Args = append(node.Args, "--etcd-watch-progress", often)
		}
		log, err := os.Create(folder + "/" + id + ".log")
		if err != nil {
			t.Fatal(err)
		}
		node.Stdout, node.Stderr = log, log
		node.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		err = node.Start()
		log.Close()
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, node)
	}
	for _, client := range clients {
		awaitLeader(t, client)
	}
	counter, end := countRevisions(t, clients[0])
	endCounter = end
	redirects.Lock()
	defer redirects.Unlock()
	for i, member := range c.Members {
		redirects.nodes[member.grpcBridge.outaddr] = clients[i%count]
		redirects.counters[member.grpcBridge.outaddr] = counter
	}
}

// redirectedConfig returns a client configuration that translates revisions.
func redirectedConfig(m *member, config clientv3.Config) clientv3.Config {
	redirects.Lock()
	defer redirects.Unlock()
	if counter := redirects.counters[m.grpcBridge.outaddr]; counter != nil {
		config.DialOptions = append(config.DialOptions, counter.dialOptions()...)
	}
	return config
}

// endRedirect stops the nodes. If a test never calls it, they stop when the process exits.
func (c *cluster) endRedirect() {
	redirects.Lock()
	end := redirects.ends[c]
	delete(redirects.ends, c)
	redirects.Unlock()
	if end != nil {
		end()
	}
}

// awaitLeader returns when a node answers a linearizable read.
func awaitLeader(t testing.TB, endpoint string) {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), leaderTimeout)
	defer cancel()
	for {
		_, err := client.Get(ctx, "redirects")
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s has no leader after %v: %v", endpoint, leaderTimeout, err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// dialRedirected connects to the node that replaces a member, or to the member if there is none.
func dialRedirected(member string) (net.Conn, error) {
	redirects.Lock()
	node, found := redirects.nodes[member]
	redirects.Unlock()
	if !found {
		return net.Dial("unix", member)
	}
	return net.Dial("tcp", node)
}
