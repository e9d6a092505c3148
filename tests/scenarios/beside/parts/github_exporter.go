// github-exporter at the address in the first argument: its own program listens on all of them.
package main

import (
	"log"
	"net/http"
	"os"

	"github.com/githubexporter/github-exporter/config"
	"github.com/githubexporter/github-exporter/exporter"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

func main() {
	prometheus.MustRegister(&exporter.Exporter{APIMetrics: exporter.AddMetrics(), Config: config.Init()})
	log.Fatal(http.ListenAndServe(os.Args[1], promhttp.Handler()))
}
