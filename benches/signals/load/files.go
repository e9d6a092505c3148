// Writes the log files of containers.

package main

import (
	"fmt"
	"os"
	"path/filepath"
)

type container struct {
	path string
	file *os.File
}

func (c *container) open() {
	c.file = must(os.OpenFile(c.path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644))
}

// writeLine makes one system call for each line, as containerd does.
func (c *container) writeLine() {
	e, created := newEvent(), now().UTC().Format("2006-01-02T15:04:05.000000000Z")
	format := "%s stdout F %s %s [%s] %s: %s %s status=%d took=%dms user=%s trace=%x request=%s\n"
	if work.JSON {
		format = `%s stdout F {"time":"%s","level":"%s","caller":"%s","msg":"%s","method":"%s","path":"%s",` +
			`"status":%d,"duration_ms":%d,"user":"%s","trace_id":"%x","request":"%s"}` + "\n"
	}
	fmt.Fprintf(c.file, format, created, created[:23]+"Z", e.level, e.caller, e.message, e.method, e.path, e.status,
		e.milliseconds, e.user, randomID(16), newMarker())
}

// rotate renames the file and opens a new one, as the kubelet and the runtime do.
func (c *container) rotate() {
	must(0, os.Rename(c.path, c.path+now().Format(".20060102-150405")))
	c.file.Close()
	c.open()
}

func createContainers() (groups [][]*container) {
	must(0, os.MkdirAll(work.Dir+"/containers", 0o755))
	for _, files := range work.Files {
		var group []*container
		for range int(files[0]) {
			p := newPod(len(pods))
			c := &container{path: fmt.Sprintf("%s/pods/%s_%s_%s/%s/0.log", work.Dir, p.namespace, p.name, p.uid, p.app)}
			must(0, os.MkdirAll(filepath.Dir(c.path), 0o755))
			c.open()
			must(0, os.Symlink(c.path, fmt.Sprintf("%s/containers/%s_%s_%s-%s.log", work.Dir, p.name, p.namespace, p.app, p.containerID)))
			for range 5 {
				c.writeLine()
			}
			pods, group = append(pods, p), append(group, c)
		}
		groups = append(groups, group)
	}
	return groups
}

func writeLogs(groups [][]*container) {
	const ticks = 100
	written, rotations := make([]int, len(groups)), 0
	repeat(ticks, func(tick int) {
		seconds := float64(tick) / ticks
		for at, group := range groups {
			for ; written[at] < int(seconds*work.Files[at][0]*work.Files[at][1]); written[at]++ {
				group[written[at]%len(group)].writeLine()
			}
		}
		if work.Rotation > 0 && work.Backlog == 0 && seconds > float64(rotations+1)*work.Rotation {
			groups[0][rotations%len(groups[0])].rotate()
			rotations++
		}
	})
}
