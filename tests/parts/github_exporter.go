// Serves github-exporter on the address given as the first argument. The upstream binary listens on all interfaces.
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
