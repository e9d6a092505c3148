// The load generator, the backends and the Kubernetes API of the signal benchmarks, which build and drive it.
//
// The only argument is a workload in JSON. Each line of the input is a command, and gets one line of JSON.
// All sockets are on 127.0.0.1, and the load ends by itself after Workload.Seconds.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Workload describes the input that all agents get.
type Workload struct {
	Kind    string  // files, traces, logs, metrics or relay
	Agents  int     // the number of backends
	Seconds float64 // the longest duration of the load
	Dir     string
	Latency float64 // seconds before a backend responds
	TLS     bool    // whether the backends use TLS, with the certificate Dir/backend.pem
	// The seconds of load that are prepared in advance, and then offered at once. Zero means a steady rate.
	Backlog float64

	Files    [][2]float64 // groups of containers: their number, and the lines per second of each
	JSON     bool         // whether lines are JSON
	Rotation float64      // seconds between two rotations on the node

	Senders   int     // applications, each with its own connection; for a relay, scrape targets
	Items     int     // per request; for a relay, per target
	Resources int     // per request
	Rate      float64 // requests per second; for a relay, scrapes
	Shards    int     // of the Prometheus that sends to a relay
	GRPC      bool
	Gzip      bool
}

var (
	work    Workload
	began   = time.Now()
	offered atomic.Int64 // items; for lines, records and spans, also the next number
	stopped atomic.Bool

	createdLock sync.Mutex
	createdMs   []int32 // by item number
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func pick[T any](choices ...T) T { return choices[rand.IntN(len(choices))] }

func elapsedMs() int32 { return int32(time.Since(began).Milliseconds()) }

// newMarker counts an item and returns its unique text, which backends find in any wire format.
func newMarker() string {
	createdLock.Lock()
	defer createdLock.Unlock()
	createdMs = append(createdMs, elapsedMs())
	return fmt.Sprintf("%s%08d", markerPrefix, offered.Add(1)-1)
}

const markerPrefix = "rq~"

// now returns the time of the items that are being created.
var now = time.Now

// repeat calls action at a steady rate until the load ends. For a backlog, it advances the items' time instead of sleeping.
func repeat(perSecond float64, action func(number int)) {
	start := time.Now()
	offset := func(number int) time.Duration { return time.Duration(float64(number) / perSecond * 1e9) }
	if work.Backlog > 0 {
		for number := range int(work.Backlog * perSecond) {
			now = func() time.Time { return start.Add(offset(number) - time.Duration(work.Backlog*1e9)) }
			action(number)
		}
		return
	}

	for number := 0; !stopped.Load() && time.Since(start).Seconds() < work.Seconds; number++ {
		time.Sleep(time.Until(start.Add(offset(number))))
		action(number)
	}
}

func main() {
	must(0, json.Unmarshal([]byte(os.Args[1]), &work))
	markedAt.Store(math.MaxInt64)
	refused = make([]atomic.Int64, work.Agents)
	groups := createContainers()
	for number := range work.Senders {
		pods = append(pods, newPod(number))
	}
	certificates := createCertificates()
	backends, ports := make([]backend, work.Agents), []int{}
	for at := range backends {
		ports = append(ports, serve(&backends[at], certificates))
	}
	output := json.NewEncoder(os.Stdout)
	output.Encode(object{"kubernetes": serve(http.HandlerFunc(kubernetes), nil), "backends": ports})

	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words, reply := strings.Fields(input.Text()), object{}
		switch words[0] {
		case "start": // with the URLs of each agent's nodes, separated by commas
			generate := map[string]func(){"files": func() { writeLogs(groups) }, "relay": func() { sendRemoteWrite(words[1:]) }}[work.Kind]
			if generate == nil {
				generate = func() { sendOTLP(words[1:]) }
			}
			if work.Backlog > 0 {
				generate()
			} else {
				go generate()
			}
		case "release": // the prepared requests of a backlog
			close(released)
		case "arrivals":
			reply["arrivals"] = backends[0].backlogArrivals()
		case "mark":
			markedAt.Store(offered.Load())
		case "stop":
			stopped.Store(true)
		case "report":
			var reports, refusals []any
			for at := range backends {
				reports, refusals = append(reports, backends[at].report()), append(refusals, refused[at].Load())
			}
			reply["backends"], reply["refused"] = reports, refusals
		}
		reply["offered"] = offered.Load()
		output.Encode(reply)
	}
}
