// The pods, and a Kubernetes API that lists them.

package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
)

type pod struct{ name, namespace, app, uid, ip, containerID string }

var services = strings.Fields("cart checkout catalog payment shipping search account gateway inventory pricing")

func newPod(number int) pod {
	chance := rand.New(rand.NewPCG(uint64(number), 7))
	app := services[number%len(services)]
	return pod{
		name:        fmt.Sprintf("%s-7d9c6b5f4-%05x", app, number*40503%(1<<20)),
		namespace:   fmt.Sprintf("team-%d", number%7),
		app:         app,
		uid:         fmt.Sprintf("%08x-51c2-4e0b-9d3a-%012x", chance.Uint32(), chance.Uint64()>>16),
		ip:          fmt.Sprintf("127.1.%d.%d", number/250, number%250+1),
		containerID: fmt.Sprintf("%016x%016x%016x%016x", chance.Uint64(), chance.Uint64(), chance.Uint64(), chance.Uint64()),
	}
}

var pods []pod

type object = map[string]any

func (p pod) object() object {
	labels := object{"app.kubernetes.io/name": p.app, "app.kubernetes.io/version": "1.42.0", "pod-template-hash": "7d9c6b5f4"}
	owner := object{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": p.app + "-7d9c6b5f4", "uid": p.app, "controller": true}
	return object{
		"kind": "Pod", "apiVersion": "v1",
		"metadata": object{
			"name": p.name, "namespace": p.namespace, "uid": p.uid, "resourceVersion": "1", "labels": labels,
			"creationTimestamp": "2026-01-01T00:00:00Z", "ownerReferences": []any{owner},
		},
		"spec": object{"nodeName": "node-1", "containers": []any{object{"name": p.app, "image": p.app + ":1.42.0"}}},
		"status": object{
			"phase": "Running", "podIP": p.ip, "startTime": "2026-01-01T00:00:00Z",
			"containerStatuses": []any{object{"name": p.app, "image": p.app + ":1.42.0", "containerID": "containerd://" + p.containerID}},
		},
	}
}

// kubernetes serves a node with the pods. Watches have no events.
func kubernetes(w http.ResponseWriter, r *http.Request) {
	named := func(name string) object {
		return object{"metadata": object{"name": name, "uid": name, "resourceVersion": "1"}}
	}
	resource, items := filepath.Base(r.URL.Path), []any{}
	w.Header().Set("Content-Type", "application/json")
	switch {
	case r.URL.Query().Has("sendInitialEvents"):
		w.WriteHeader(http.StatusUnprocessableEntity)
		return
	case r.URL.Query().Has("watch"):
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		return
	case resource == "node-1":
		json.NewEncoder(w).Encode(named(resource))
		return
	case resource == "nodes":
		items = append(items, named("node-1"))
	case resource == "namespaces":
		for _, p := range pods[:min(7, len(pods))] {
			items = append(items, named(p.namespace))
		}
	}
	for _, p := range pods {
		if resource == p.name {
			json.NewEncoder(w).Encode(p.object())
			return
		} else if resource == "pods" {
			items = append(items, p.object())
		}
	}
	json.NewEncoder(w).Encode(object{"metadata": object{"resourceVersion": "1"}, "items": items})
}
