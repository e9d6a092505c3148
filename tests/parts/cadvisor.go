// Serves metrics from the cAdvisor library, because the cAdvisor binary cannot be installed with `go install`.
package main

import (
	"flag"
	"log"
	"net/http"
	"time"

	"github.com/google/cadvisor/cache/memory"
	"github.com/google/cadvisor/container"
	_ "github.com/google/cadvisor/container/docker/install"
	v2 "github.com/google/cadvisor/info/v2"
	"github.com/google/cadvisor/manager"
	"github.com/google/cadvisor/metrics"
	"github.com/google/cadvisor/utils/sysfs"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"k8s.io/utils/clock"
)

func main() {
	var kinds container.MetricSet
	flag.Var(&kinds, "kinds", "metric kinds to expose")
	address := flag.String("listen", "", "listen address")
	flag.Parse()
	groups, err := manager.New(memory.New(time.Minute, nil), sysfs.NewRealSysFs(), manager.HousekeepingConfigFlags,
		kinds, &http.Client{}, []string{""}, []string{"SHOWN"}, "", 0)
	if err == nil {
		err = groups.Start()
	}
	if err != nil {
		log.Fatal(err)
	}
	// Collect on every scrape, as the collector does.
	var age time.Duration
	all := v2.RequestOptions{IdType: v2.TypeName, Count: 1, Recursive: true, MaxAge: &age}
	prometheus.MustRegister(metrics.NewPrometheusMachineCollector(groups, kinds),
		metrics.NewPrometheusCollector(groups, metrics.DefaultContainerLabels, kinds, clock.RealClock{}, all))
	log.Fatal(http.ListenAndServe(*address, promhttp.Handler()))
}
