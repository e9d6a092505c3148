// The rows of the tables for net/url.

package main

import (
	"fmt"
	"net/url"
)

func recordURLs() {
	record("urls", urlRow, randomURL, `* *?a : :a 1a://b a:b:c a/b:c ./a:b a%3Ab // /// ////a http: http:// http:///a
		http://@ http://h? http://h#  ?# file:/a http://h:1a http://[::1 http://[::1]a http://[::1]:a http://a[b
		http://u:%zz@h http://h/%ff http://h#%4 http://h?%zz`)
	record("query_escape", queryRow, from(`a é + % %2 %20 %2B %ff %zz ~ * / & = -_.`), "")
}

// randomURL avoids the inputs that the crate documents as deviations.
func randomURL() string {
	authority := pick("", "", "u@", "u:@", ":p@", "a@b:p%40%41!@") +
		pick("", "h", "H.example", "bü", "b%C3%BC", "a(b)", "[::1]", "[fe80::1%25eth0]") + pick("", "", ":", ":80")
	path := pick("", "/", "//", "/a.b", "/a b", "/a%2Fb", "/é%2F", "/[a]!*", "/a b!*", "/a:b@c", "/100%")
	start := pick("http://"+authority, "HTTPS://"+authority, "//"+authority, "//a b", "a+b:", "mailto:a", "a", "")
	return start + path + pick("", "", "?", "?a=b c", "?a?b") + pick("", "", "", "#f?", "#a%2Fb", "#é!'?#", "\n")
}

// urlRow has the results of Parse and ParseRequestURI, and the URL that is built from the decoded parts.
func urlRow(text string) []string {
	parsed, err := url.Parse(text)
	request, requestErr := url.ParseRequestURI(text)
	row := []string{text, describeURL(parsed, err), describeURL(request, requestErr), ""}
	if err == nil {
		built := url.URL{Scheme: parsed.Scheme, Host: parsed.Host, Path: validText(parsed.Path), Fragment: parsed.Fragment}
		row[3] = built.String()
	}
	return row
}

func describeURL(u *url.URL, err error) string {
	if err != nil {
		return ""
	}
	password, _ := u.User.Password()
	return fmt.Sprintf("%s|%s|%s|%s|%s|%s|%s|%s|%s|%s", u, u.Scheme, u.Opaque, u.User.Username(), password,
		u.Hostname(), u.Port(), validText(u.Path), u.RawQuery, u.Fragment)
}

func validText(text string) string { return string([]rune(text)) }

func queryRow(text string) []string {
	decoded, err := url.QueryUnescape(text)
	return []string{text, url.QueryEscape(text + " "), result(err, fmt.Sprintf("%x", decoded))}
}
