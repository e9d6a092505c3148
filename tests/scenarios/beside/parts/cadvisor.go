// cAdvisor's library with its page of metrics: its own program is no module that Go can install.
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
	flag.Var(&kinds, "kinds", "what is shown")
	address := flag.String("listen", "", "where it is shown")
	flag.Parse()
	groups, err := manager.New(memory.New(time.Minute, nil), sysfs.NewRealSysFs(), manager.HousekeepingConfigFlags,
		kinds, &http.Client{}, []string{""}, []string{"SHOWN"}, "", 0)
	if err == nil {
		err = groups.Start()
	}
	if err != nil {
		log.Fatal(err)
	}
	// Read at each scrape, as the collector does.
	var age time.Duration
	all := v2.RequestOptions{IdType: v2.TypeName, Count: 1, Recursive: true, MaxAge: &age}
	prometheus.MustRegister(metrics.NewPrometheusMachineCollector(groups, kinds),
		metrics.NewPrometheusCollector(groups, metrics.DefaultContainerLabels, kinds, clock.RealClock{}, all))
	log.Fatal(http.ListenAndServe(*address, promhttp.Handler()))
}
