// Spends three quarters of its CPU time in hot(), and exits after five minutes.
package main

import (
	"os"
	"time"
)

var sink int

//go:noinline
func spin(count int) {
	for i := 0; i < count; i++ {
		sink += i
	}
}

//go:noinline
func step(count int) { spin(count) }

//go:noinline
func hot() { step(3000000) }

//go:noinline
func cold() { step(1000000) }

func main() {
	os.Stdout.WriteString("ready\n")
	for start := time.Now(); time.Since(start) < 5*time.Minute; {
		hot()
		cold()
	}
}
