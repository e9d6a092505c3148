// Sends requests to the agents.

package main

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
)

// connection sends requests to one agent, one at a time.
type connection struct {
	url    string
	bodies chan []byte
}

var (
	refused  []atomic.Int64 // requests, by agent
	released = make(chan struct{})
)

func connect(agent int, url string) connection {
	c := connection{url, make(chan []byte, 1000+int(work.Backlog*work.Rate))}
	transport := &http.Transport{DisableCompression: true, Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(!work.GRPC)
	transport.Protocols.SetUnencryptedHTTP2(work.GRPC)
	client := &http.Client{Transport: transport, Timeout: 10 * time.Second}
	go func() {
		if work.Backlog > 0 {
			<-released
		}
		for body := range c.bodies {
			if !c.post(client, body) {
				refused[agent].Add(1)
			}
		}
	}()
	return c
}

func (c connection) post(client *http.Client, body []byte) bool {
	request := must(http.NewRequest("POST", c.url, bytes.NewReader(body)))
	encodingHeader := "Content-Encoding"
	request.Header.Set("Content-Type", "application/x-protobuf")
	if work.GRPC {
		encodingHeader = "Grpc-Encoding"
		request.Header.Set("Content-Type", "application/grpc")
		request.Header.Set("Te", "trailers")
	}
	if work.Gzip {
		request.Header.Set(encodingHeader, "gzip")
	} else if work.Kind == "relay" {
		request.Header.Set(encodingHeader, "snappy")
		request.Header.Set("X-Prometheus-Remote-Write-Version", "0.1.0")
	}
	response, err := client.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body)
	return response.StatusCode < 300 && (!work.GRPC || response.Trailer.Get("Grpc-Status") == "0")
}

// fanOut returns a function that sends a body to all agents, over the connections of one of the senders.
func fanOut(urls []string, senders int) func(sender int, body []byte) {
	connections := make([][]connection, senders)
	for sender := range connections {
		for agent, list := range urls {
			nodes := strings.Split(list, ",")
			connections[sender] = append(connections[sender], connect(agent, nodes[sender%len(nodes)]))
		}
	}
	return func(sender int, body []byte) {
		for _, agent := range rand.Perm(len(urls)) {
			connections[sender][agent].bodies <- body
		}
	}
}

func sendOTLP(urls []string) {
	send, compressor := fanOut(urls, work.Senders/work.Resources), gzip.NewWriter(nil)
	var p proto
	repeat(work.Rate, func(number int) {
		p.b = p.b[:0]
		for at := number * work.Resources; at < (number+1)*work.Resources; at++ {
			p.resource(pods[at%work.Senders], "shop.example/instrumentation/"+work.Kind, func() {
				switch work.Kind {
				case "traces":
					p.spans(work.Items / work.Resources)
				case "logs":
					p.logRecords(work.Items / work.Resources)
				default:
					p.metrics(at%work.Senders, at/work.Senders)
				}
			})
		}

		body := bytes.NewBuffer(make([]byte, 5))
		if work.Gzip {
			body.Bytes()[0] = 1
			compressor.Reset(body)
			compressor.Write(p.b)
			compressor.Close()
		} else {
			body.Write(p.b)
		}
		binary.BigEndian.PutUint32(body.Bytes()[1:], uint32(body.Len()-5))
		if !work.GRPC {
			body.Next(5)
		}
		send(number%(work.Senders/work.Resources), body.Bytes())
	})
}

// sendRemoteWrite works like Prometheus: each shard sends when it has 2,000 samples.
func sendRemoteWrite(urls []string) {
	send, pending, counts := fanOut(urls, work.Shards), make([][]byte, work.Shards), make([]int, work.Shards)
	repeat(work.Rate, func(number int) {
		scrape(number%work.Senders, number/work.Senders, func(hash int, series []byte) {
			shard := hash % work.Shards
			pending[shard] = append(pending[shard], series...)
			if counts[shard]++; counts[shard] == 2000 {
				offered.Add(2000)
				send(shard, snappy.Encode(nil, pending[shard]))
				pending[shard], counts[shard] = pending[shard][:0], 0
			}
		})
	})
}
