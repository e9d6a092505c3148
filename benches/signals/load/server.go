// Serves HTTP/1 and HTTP/2 on loopback, optionally with TLS.

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/http"
	"os"
	"time"
)

// createCertificates returns none without Workload.TLS. Otherwise it also writes the authority for the agents.
func createCertificates() []tls.Certificate {
	if !work.TLS {
		return nil
	}
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	authority := &x509.Certificate{Subject: pkix.Name{CommonName: "benchmark"}, NotAfter: began.Add(24 * time.Hour), IsCA: true, BasicConstraintsValid: true}
	server := &x509.Certificate{Subject: pkix.Name{CommonName: "backend"}, NotAfter: authority.NotAfter, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	sign := func(subject *x509.Certificate) []byte {
		subject.NotBefore = began.Add(-time.Hour)
		return must(x509.CreateCertificate(rand.Reader, subject, authority, key.Public(), key))
	}

	must(0, os.WriteFile(work.Dir+"/backend.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: sign(authority)}), 0o644))
	return []tls.Certificate{{Certificate: [][]byte{sign(server)}, PrivateKey: key}}
}

func serve(handler http.Handler, certificates []tls.Certificate) int {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	server := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.Protocols.SetHTTP2(true)
	if certificates == nil {
		go server.Serve(listener)
	} else {
		server.TLSConfig = &tls.Config{Certificates: certificates}
		go server.ServeTLS(listener, "", "")
	}
	return listener.Addr().(*net.TCPAddr).Port
}
