// Encodes spans and log records.

package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

func (p *proto) resource(sender pod, scope string, items func()) {
	p.message(1, func() {
		p.message(1, func() {
			p.attributes(1, "service.name", sender.app, "service.instance.id", sender.uid, "service.version", "1.42.0",
				"deployment.environment", "production", "host.name", sender.name, "os.type", "linux",
				"telemetry.sdk.name", "opentelemetry", "telemetry.sdk.language", "go", "telemetry.sdk.version", "1.38.0",
				"process.runtime.name", "go", "container.id", sender.containerID, "k8s.pod.ip", sender.ip)
		})
		p.message(2, func() {
			p.message(1, func() { p.text(1, scope); p.text(2, "0.63.0") })
			items()
		})
	})
}

// spans writes traces with a server span and four children.
func (p *proto) spans(count int) {
	var trace, root string
	for at := range count {
		e, id, end := newEvent(), randomID(8), uint64(now().UnixNano()-rand.Int64N(1e9))
		p.message(2, func() {
			name, kind := e.method+" "+e.route, uint64(3)
			var pairs []any
			switch at % 5 {
			case 0:
				trace, root, kind = randomID(16), randomID(8), 2
				pairs = []any{"http.request.method", e.method, "http.route", e.route, "url.path", e.path, "url.scheme", "https",
					"http.response.status_code", e.status, "server.address", "shop.example", "server.port", 8443,
					"client.address", "192.0.2." + strconv.Itoa(rand.IntN(250)), "network.protocol.version", "1.1", "user.email", e.user,
					"user_agent.original", pick("okhttp/4.12.0", "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0")}
			case 1, 2:
				table := pick("orders", "products", "users", "stock")
				name = "SELECT " + table
				pairs = []any{"db.system.name", "postgresql", "db.namespace", "shop", "db.operation.name", "SELECT",
					"db.query.text", "SELECT id, name, state, created_at, updated_at FROM " + table + " WHERE id = $1 LIMIT $2",
					"server.address", "postgres.data.svc.cluster.local", "server.port", 5432}
			case 3:
				host := pick(services...) + ".shop.svc.cluster.local"
				pairs = []any{"http.request.method", e.method, "url.full", "http://" + host + e.path, "server.address", host,
					"server.port", 8080, "http.response.status_code", e.status, "http.response.body.size", rand.IntN(20000)}
			default:
				name, kind = pick("render", "validate", "authorize"), 1
				pairs = []any{"code.function.name", e.caller, "thread.id", rand.IntN(64)}
			}
			p.text(1, trace)
			p.text(2, id)
			p.text(4, root)
			if kind == 2 {
				root = id
			}
			p.text(5, name)
			p.integer(6, kind)
			p.fixed(7, end-uint64(e.milliseconds*1e6+rand.IntN(1e6)))
			p.fixed(8, end)
			p.attributes(9, append(pairs, "request.id", newMarker())...)
			isError := rand.IntN(50) == 0
			if isError {
				p.message(11, func() {
					p.fixed(1, end)
					p.text(2, "exception")
					p.attributes(3, "exception.type", "*net.OpError", "exception.message", "connection reset by peer at "+e.caller)
				})
			}
			p.message(15, func() {
				if isError {
					p.integer(3, 2)
				}
			})
		})
	}
}

func (p *proto) logRecords(count int) {
	for range count {
		e, created := newEvent(), uint64(now().UnixNano()-rand.Int64N(1e9))
		p.message(2, func() {
			p.fixed(1, created)
			p.integer(2, map[string]uint64{"debug": 5, "info": 9, "warn": 13, "error": 17}[e.level])
			p.text(3, strings.ToUpper(e.level))
			p.message(5, func() { p.text(1, fmt.Sprintf("%s: %s %s took %d ms", e.message, e.method, e.path, e.milliseconds)) })
			p.attributes(6, "code.function.name", e.caller, "http.route", e.route, "http.response.status_code", e.status,
				"user.email", e.user, "request.id", newMarker())
			p.text(9, randomID(16))
			p.text(10, randomID(8))
			p.fixed(11, created+uint64(rand.IntN(9000)))
		})
	}
}
