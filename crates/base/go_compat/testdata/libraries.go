// The rows of the tables that are recorded from the libraries in go.mod.

package main

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
	"github.com/gobwas/glob"
	jsoniter "github.com/json-iterator/go"
)

func recordLibraries() {
	// The callers expand braces and `**` before they match a path element.
	record("doublestar", doublestarRow, from(`a a b é * ? [a-b] [^a] [!a] [à-ü] [\]] \*`), `[a [] a\ [^] [!] [a-]`)
	record("gobwas", gobwasRow, from(`a a b é * ? [a-b] [!a] [à-ü] \* {a,b} {a,bb}`), `[a [] {a} ** \{a\}`)
	record("iterator_floats", iteratorFloatRow, randomFloat, `0 -0 1 1e-6 9e-7 1e-9 1e-10 1e20 1e21 1e100`)
	record("iterator_strings", iteratorStringRow, randomText, "a")
}

func doublestarRow(pattern string) []string {
	if !doublestar.ValidatePattern(pattern) {
		return []string{pattern, ""}
	}
	return []string{pattern, matchingNames(func(name string) bool { return doublestar.MatchUnvalidated(pattern, name) })}
}

func gobwasRow(pattern string) []string {
	compiled, err := glob.Compile(pattern)
	if err != nil {
		return []string{pattern, ""}
	}
	return []string{pattern, matchingNames(compiled.Match)}
}

func matchingNames(isMatch func(string) bool) string {
	var matches []string
	for _, name := range strings.Fields(globNames) {
		if isMatch(name) {
			matches = append(matches, name)
		}
	}
	return fmt.Sprint(matches)
}

func iteratorFloatRow(text string) []string {
	number, _ := strconv.ParseFloat(text, 64)
	encoded, err := jsoniter.MarshalToString(number)
	return []string{text, result(err, encoded)}
}

func iteratorStringRow(text string) []string {
	encoded, err := jsoniter.MarshalToString(text)
	return []string{text, result(err, encoded)}
}
