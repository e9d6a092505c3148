// Encodes metrics. Of 25 series, 14 belong to a histogram, 6 are counters and 5 are gauges. Half of the values are constant.

package main

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

var bounds = []float64{0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10}

type family struct {
	name   string
	kind   int // the field in OTLP
	points int
}

func families() []family {
	all := []family{{"http_server_duration_seconds", 9, work.Items / 25}}
	parts := min(work.Items/25, 40)
	for part := range parts {
		size := work.Items / 25 / parts
		all = append(all, family{fmt.Sprintf("app_part%d_operations_total", part), 7, 6 * size},
			family{fmt.Sprintf("app_part%d_usage_bytes", part), 5, 5 * size})
	}
	return all
}

func point(sender, family, at, turn int) (method, route string, value int) {
	value = 1000 + 977*sender + 7919*family + 613*at + at%2*turn*(31+at+family)
	return []string{"GET", "POST", "PUT"}[at%3], "/api/v1/resource" + strconv.Itoa(at/3), value
}

func (p *proto) metrics(sender, turn int) {
	created := uint64(now().UnixNano())
	for number, f := range families() {
		p.message(2, func() {
			p.text(1, f.name)
			p.message(f.kind, func() {
				for _, at := range rand.Perm(f.points) { // The SDK for Go iterates over a map.
					method, route, value := point(sender, number, at, turn)
					p.message(1, func() {
						p.fixed(2, uint64(began.Add(-time.Hour).UnixNano()))
						p.fixed(3, created)
						offered.Add(1)
						if f.kind != 9 {
							p.fixed(4, math.Float64bits(float64(value)))
							p.attributes(7, "method", method, "route", route, "status", "200")
							return
						}
						offered.Add(13)
						counts, total := make([]uint64, 12), uint64(0)
						for bucket := range counts {
							counts[bucket] = uint64(value / (bucket + 1))
							total += counts[bucket]
						}
						p.fixed(4, total)
						p.fixed(5, math.Float64bits(float64(total)*0.0371))
						p.text(6, string(must(binary.Append(nil, binary.LittleEndian, counts))))
						p.text(7, string(must(binary.Append(nil, binary.LittleEndian, bounds))))
						p.attributes(9, "method", method, "route", route, "status", "200")
					})
				}
				if f.kind != 5 {
					p.integer(2, 2)
				}
				if f.kind == 7 {
					p.integer(3, 1)
				}
			})
		})
	}
}

// scrape visits the samples of a target as encoded series of remote write.
func scrape(sender, turn int, visit func(hash int, series []byte)) {
	var p proto
	target, created, row := pods[sender], uint64(now().UnixMilli()), 0
	for number, f := range families() {
		for at := range f.points {
			method, route, value := point(sender, number, at, turn)
			sample := func(suffix, bound string, value float64) {
				labels := []string{"__name__", f.name + suffix, "container", target.app, "instance", target.ip + ":8080", "job", target.app,
					"le", bound, "method", method, "namespace", target.namespace, "pod", target.name, "route", route, "status", "200"}
				p.b = p.b[:0]
				p.message(1, func() {
					for pair := range slices.Chunk(labels, 2) {
						if pair[1] != "" {
							p.message(1, func() { p.text(1, pair[0]); p.text(2, pair[1]) })
						}
					}
					p.message(2, func() { p.fixed(1, math.Float64bits(value)); p.integer(2, created) })
				})
				visit(sender*work.Items+row, p.b) // Prometheus shards by the series' number.
				row++
			}
			if f.kind != 9 {
				sample("", "", float64(value))
				continue
			}
			total := 0
			for bucket, bound := range append(bounds, math.Inf(1)) {
				total += value / (bucket + 1)
				sample("_bucket", strconv.FormatFloat(bound, 'g', -1, 64), float64(total))
			}
			sample("_sum", "", float64(total)*0.0371)
			sample("_count", "", float64(total))
		}
	}
}
