// The events of a web application, from which lines, log records and spans are made.

package main

import (
	"encoding/binary"
	"math/rand/v2"
	"strconv"
)

type event struct {
	level, message, method, route, path, user, caller string
	status, milliseconds                              int
}

func newEvent() event {
	route := "/api/v1/" + pick("orders", "products", "carts", "users", "reviews", "invoices", "stock", "offers")
	return event{
		level: pick("info", "info", "info", "info", "info", "info", "info", "debug", "warn", "error"),
		message: pick("request completed", "request completed", "cache miss, loading from the database", "user authenticated",
			"order stored and confirmation queued", "upstream responded slowly, will retry with backoff"),
		method: pick("GET", "GET", "GET", "POST", "PUT"),
		route:  route + "/{id}",
		path:   route + "/" + strconv.Itoa(rand.IntN(1e6)),
		user:   "user" + strconv.Itoa(rand.IntN(5000)) + "@shop.example",
		caller: pick("server/handler.go:142", "store/orders.go:88", "auth/session.go:301", "client/retry.go:57"),
		status: pick(200, 200, 200, 200, 200, 201, 404, 500), milliseconds: int(rand.ExpFloat64() * 40),
	}
}

func randomID(size int) string {
	id := binary.LittleEndian.AppendUint64(nil, rand.Uint64())
	return string(binary.LittleEndian.AppendUint64(id, rand.Uint64())[:size])
}
