// A backend that counts the items of any protocol, and finds repeated ones.

package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
)

type backend struct {
	sync.Mutex
	Items, Duplicates, Bytes, Requests int64
	DelayMs                            int32 // the 99th percentile since the mark
	seen                               []bool
	delays                             []int32
	uncounted                          []func()     // the requests of a backlog, whose decoding would compete with the agent
	arrivals                           [][2]float64 // their Unix times and sizes
}

var (
	markedAt    atomic.Int64 // the first item of the measurement
	zstdDecoder = must(zstd.NewReader(nil))
)

func (s *backend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	arrivedMs, size := elapsedMs(), len(body)
	time.Sleep(time.Duration(work.Latency * 1e9))
	encoding := r.Header.Get("Content-Encoding")
	if strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
		if body[0] == 1 {
			encoding = r.Header.Get("Grpc-Encoding")
		}
		body = body[5:]
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		w.Write(make([]byte, 5))
	} else if strings.HasPrefix(r.URL.Path, "/v1/") {
		w.Header().Set("Content-Type", "application/x-protobuf")
	} else {
		w.WriteHeader(http.StatusNoContent)
	}

	if len(body) == 0 {
		return
	}

	path := r.URL.Path
	count := func() { s.count(path, decompress(path, encoding, body), size, arrivedMs) }
	if work.Backlog == 0 {
		count()
		return
	}
	s.Lock()
	defer s.Unlock()
	s.uncounted = append(s.uncounted, count)
	s.arrivals = append(s.arrivals, [2]float64{float64(time.Now().UnixNano()) / 1e9, float64(size)})
}

func (s *backend) backlogArrivals() [][2]float64 {
	s.Lock()
	defer s.Unlock()
	return append([][2]float64{}, s.arrivals...)
}

func decompress(path, encoding string, body []byte) []byte {
	switch {
	case encoding == "gzip":
		return must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(body)))))
	case encoding == "zstd":
		return must(zstdDecoder.DecodeAll(body, nil))
	case encoding == "snappy" || path == "/loki/api/v1/push" && body[0] != '{':
		return must(snappy.Decode(nil, body))
	}
	return body
}

func (s *backend) count(path string, body []byte, size int, arrivedMs int32) {
	s.Lock()
	defer s.Unlock()
	s.Bytes, s.Requests = s.Bytes+int64(size), s.Requests+1
	if path == "/write" {
		s.countSamples(body)
	} else {
		s.countMarkers(body, arrivedMs)
	}
}

func (s *backend) countSamples(body []byte) {
	eachMessage(body, 1, func(series []byte) {
		if !bytes.Contains(series, []byte("target_info")) {
			eachMessage(series, 2, func([]byte) { s.Items++ })
		}
	})
}

func (s *backend) countMarkers(body []byte, arrivedMs int32) {
	createdLock.Lock()
	created := createdMs
	createdLock.Unlock()
	s.seen = append(s.seen, make([]bool, max(len(created)-len(s.seen), 0))...)

	for {
		_, rest, isFound := bytes.Cut(body, []byte(markerPrefix))
		if body = rest; !isFound || len(rest) < 8 {
			return
		}
		number, err := strconv.Atoi(string(rest[:8]))
		if err != nil || number < 0 || number >= len(created) {
			continue
		}
		if s.seen[number] {
			s.Duplicates++
			continue
		}
		s.seen[number] = true
		s.Items++
		if int64(number) >= markedAt.Load() && !stopped.Load() {
			s.delays = append(s.delays, arrivedMs-created[number])
		}
	}
}

func (s *backend) report() json.RawMessage {
	s.Lock()
	uncounted := s.uncounted
	s.uncounted = nil
	s.Unlock()
	for _, count := range uncounted {
		count()
	}

	s.Lock()
	defer s.Unlock()
	if slices.Sort(s.delays); len(s.delays) > 0 {
		s.DelayMs = s.delays[len(s.delays)*99/100]
	}
	return must(json.Marshal(s))
}
