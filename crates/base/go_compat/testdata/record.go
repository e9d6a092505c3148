// Records the tables in this directory from Go: go run . [-rows N]
// Each line of a table is a JSON array of strings. An empty result means that Go returned an error.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

var random = rand.New(rand.NewSource(1))
var rows = flag.Int("rows", 150, "random rows per table")

var randomText = from("a ' \" \\ \x00 \a \b \t \n \v \f \r \x1b \x7f < > & \u0085 \u00a0 \u00ad é " +
	"\u0301 \u2028 \u2029 \u3000 世 \ufeff \ufffd \ue000 😀 \U0010ffff")

// globNames are the names that each glob is matched against.
const globNames = "a b é ! ] * aa ab ba aé {a} abb bab aaba"

func main() {
	flag.Parse()
	record("floats", floatRow, randomFloat, `0 -0 1 .0001 .00009999 999999.9 1e6 -1234567 1e-6 9e-7 1e-9 1e-10
		1e20 1e21 1e23 1e100 5e-324 1.7976931348623157e308 9007199254740991 9007199254740992 inf -inf nan
		1.50000762939453125 -1.50000762939453125 1125899906842624.25 .5 2.5 .125`)
	record("parse_float", parseFloatRow, randomNumber, `1_000 1__0 _1 1_ 1_.0 1e1_0 1e999 -1e999 1e-999 +nan
		NaN -Inf +infinity infinit 1. .5 . e1 1e +-1 0x10 0xp1 0x.p1 0x_1p0 0X.8P-1 -0x0p0 0x+1p0 0x1p+-1 0b1
		0x1p1023 0x1p1024 0x1p-1074 0x1p-1075 0x1.1p-1075 0x3p-1075 0x0p99999999999 0x1p-99999999999
		0x1.00000000000008p0 0x1.00000000000018p0 0x1.00000000000008000000000000000000000001p0
		0x1.fffffffffffff8p1023 0x1.fffffffffffff7p1023 0xffffffffffffffffp-1138`)
	record("quote", quoteRow, randomText, "a")
	record("unescape", unescapeRow, from(`a é 0 7 f \\ \" \n \x4 \xf \u00e \10 \3 \a \v`),
		`\' \d \ \8 \377 \400 \x+1 \+12 \ud800 \U0001f600 \U00110000 \Uffffffff \xc3\xa9 \xé`)
	record("durations", durationRow, randomDuration, `0 -0 +0 00 - 5 .s 1.s 1d 1s1 1h-1m 1µs 1μs 1e3s 60m
		9223372036854775807ns 9223372036854775808ns -9223372036854775808ns 2562047h48m 99999999999999999999s`)
	record("times", timeRow, randomTime, `2006-01-02|UTC|2010-02-30 2006_002|UTC|2010_366 15:04|UTC|24:00
		2006_002|UTC|2012_060 01/002|UTC|02/001 Jan|UTC|dEC 3PM|UTC|12AM 05.000|UTC|57.12 05|UTC|57,1234567891
		2006-01-02T15:04|Europe/Berlin|2024-03-31T02:30 2006-01-02T15:04|Europe/Berlin|2024-10-27T02:30
		2006-01-02T15:04|America/New_York|2024-03-10T02:30 2006-01-02T15:04|America/New_York|2024-11-03T01:30
		2006-01-02T15:04MST|Europe/Berlin|2024-10-27T02:30CEST 2006-01-02MST|Europe/Berlin|2024-07-01CET
		2006MST|Europe/Berlin|2024PST MST|UTC|WITA MST|UTC|ABCD MST|UTC|ChST Z07:00|UTC|+25:00 -07|UTC|Z
		Monitor_2006|UTC|Monitor_2010 15:04|Europe/Berlin|12:00`)
	record("globs", globRow, from(`a a b é * * ? [a-b] [^a] [!a] [à-ü] [\]] \* {a}`), `[a [] []a] a\ [^] a**b`)
	recordLibraries()
	recordURLs()
}

// record writes a row for each edge case and for random inputs.
func record(name string, row func(string) []string, generate func() string, edgeCases string) {
	inputs := strings.Fields(edgeCases)
	for range *rows {
		inputs = append(inputs, generate())
	}

	var table strings.Builder
	for _, input := range inputs {
		table.WriteString(encode(row(input), false) + "\n")
	}
	if err := os.WriteFile(name+".jsonl", []byte(table.String()), 0o644); err != nil {
		panic(err)
	}
}

func encode(value any, escapeHTML bool) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(escapeHTML)
	err := encoder.Encode(value)
	return result(err, strings.TrimSpace(text.String()))
}

func result(err error, value any) string {
	if err != nil {
		return ""
	}
	return fmt.Sprint(value)
}

func pick(choices ...string) string { return choices[random.Intn(len(choices))] }

// from returns a generator that joins up to four of the space-separated parts.
func from(parts string) func() string {
	return func() (text string) {
		for range 1 + random.Intn(4) {
			text += pick(strings.Split(parts, " ")...)
		}
		return text
	}
}

// mutate replaces or deletes a byte of every second ASCII text.
func mutate(text string, replacements ...string) string {
	if random.Intn(2) == 0 {
		return text
	}
	index := random.Intn(len(text))
	return text[:index] + pick(append(replacements, "")...) + text[index+1:]
}

func randomFloat() string {
	number := random.NormFloat64() * math.Pow10(random.Intn(36)-12)
	return fmt.Sprintf(pick("%g", "%.3g", "%.0f"), []float64{number, float64(float32(number))}[random.Intn(2)])
}

func floatRow(text string) []string {
	number, _ := strconv.ParseFloat(text, 64)
	verb := "%" + pick("", "", "#") + "." + pick("0", "1", "3", "8", "20") + pick("e", "E", "f", "g", "G", "x")
	return []string{text, fmt.Sprint(number), strconv.FormatFloat(number, 'f', -1, 64), encode(number, true),
		verb, fmt.Sprintf(verb, math.Abs(number))}
}

func randomNumber() string {
	hexadecimal := fmt.Sprintf("0x%x.%xp%d", random.Uint32(), random.Uint64(), random.Intn(2200)-1150)
	return mutate(pick(randomFloat(), hexadecimal), "_", "_", ".", "e", "-", "8")
}

func parseFloatRow(text string) []string {
	number, err := strconv.ParseFloat(text, 64)
	return []string{text, result(err, number)}
}

func quoteRow(text string) []string {
	first := strconv.QuoteRune([]rune(text)[0])
	return []string{text, strconv.Quote(text), strconv.QuoteToASCII(text), first, encode(text, true),
		encode(text, false)}
}

func unescapeRow(text string) []string {
	value, err := strconv.Unquote(`"` + text + `"`)
	return []string{text, result(err, fmt.Sprintf("%x", value))}
}

func randomDuration() string {
	return mutate(strings.ReplaceAll(time.Duration(random.Int63()>>random.Intn(63)).String(), "µ", "u"), "-", "7")
}

func durationRow(text string) []string {
	duration, err := time.ParseDuration(text)
	if err != nil {
		return []string{text, "", err.Error()}
	}
	return []string{text, fmt.Sprint(int64(duration)), duration.String()}
}

// randomTime returns a layout, a zone and a time that may be invalid. Only UTC has years outside the recent
// past, so that updates of the zone database do not affect the table.
func randomTime() string {
	date := pick("2006-01-02", "Mon Jan _2 2006", "Monday, 2 January 06", "1/2/06", "2006 002", "2006 __2")
	clock := pick("15:04:05", "3:4:5 PM", "03:04pm", "150405.000", "15:04:05,999999", "15:04:05.000000000")
	offset := pick("", " MST", " -0700 MST", "Z07:00", " Z0700", " -07", "-07:00:00", " Z070000")
	zone := pick("UTC", "UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata", "America/Sao_Paulo")

	location, _ := time.LoadLocation(zone)
	instant := time.Unix(1e9+random.Int63n(5e8), random.Int63n(1e9)>>random.Intn(40)).In(location)
	text := instant.Format(date + " " + clock + offset)
	if zone == "UTC" {
		text = mutate(text, "0", "3", "9", " ")
	}
	return date + " " + clock + offset + "|" + zone + "|" + text
}

func timeRow(input string) []string {
	row := strings.Split(input, "|")
	location, _ := time.LoadLocation(row[1])
	parsed, err := time.ParseInLocation(row[0], row[2], location)
	return append(row, result(err, parsed.UTC()), result(err, parsed.In(location).Format(row[0])))
}

// globRow lists the names that the pattern matches.
func globRow(pattern string) []string {
	var matches []string
	for _, name := range strings.Fields(globNames) {
		isMatch, err := filepath.Match(pattern, name)
		if err != nil {
			return []string{pattern, ""}
		}
		if isMatch {
			matches = append(matches, name)
		}
	}
	return []string{pattern, fmt.Sprint(matches)}
}
