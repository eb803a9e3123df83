// A minimal client of Levada's HTTP APIs. An AWS SDK would take CPU time from the nodes that share its cores.

package main

import (
	"bufio"
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"
)

const requestHead = "POST / HTTP/1.1\r\nHost: %s\r\nX-Amz-Target: %s.%s\r\nContent-Length: %d\r\n" +
	"Content-Type: %s\r\nX-Amz-Date: %s\r\n" +
	"Authorization: AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=host;x-amz-date;x-amz-target, Signature=%x\r\n\r\n"

type api struct{ service, target, contentType string }

// An awsConnection is a keep-alive connection with one request in flight.
type awsConnection struct {
	api
	host, date, scope, accessKey string
	// Nil if requests are not signed.
	signingKey []byte
	socket     net.Conn
	reader     *bufio.Reader
	body, head []byte
	response   bytes.Buffer
}

// dial connects to one of the nodes. Its signatures are valid for 15 minutes.
func (a api) dial(o options, index int) (*awsConnection, error) {
	c := &awsConnection{api: a, host: o.endpoints[index%len(o.endpoints)], accessKey: "test", date: time.Now().UTC().Format("20060102T150405Z")}
	c.scope = c.date[:8] + "/us-east-1/" + a.service + "/aws4_request"
	var err error
	if o.caFile == "" {
		c.socket, err = net.Dial("tcp", c.host)
	} else {
		c.accessKey, c.signingKey = os.Getenv("AWS_ACCESS_KEY_ID"), []byte("AWS4"+os.Getenv("AWS_SECRET_ACCESS_KEY"))
		for part := range bytes.SplitSeq([]byte(c.scope), []byte("/")) {
			c.signingKey = mac(c.signingKey, part)
		}
		c.socket, err = dialTLS(c.host, o.caFile)
	}
	c.reader = bufio.NewReader(c.socket)
	return c, err
}

func dialTLS(host, caFile string) (net.Conn, error) {
	certificate, err := os.ReadFile(caFile)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	return tls.Dial("tcp", host, &tls.Config{RootCAs: roots})
}

func mac(key, text []byte) []byte {
	hash := hmac.New(sha256.New, key)
	hash.Write(text)
	return hash.Sum(nil)
}

func (c *awsConnection) signature(action string, body []byte) []byte {
	if c.signingKey == nil {
		return []byte{0, 0}
	}
	canonical := fmt.Appendf(nil, "POST\n/\n\nhost:%s\nx-amz-date:%s\nx-amz-target:%s.%s\n\nhost;x-amz-date;x-amz-target\n%x",
		c.host, c.date, c.target, action, sha256.Sum256(body))
	return mac(c.signingKey, fmt.Appendf(nil, "AWS4-HMAC-SHA256\n%s\n%s\n%x", c.date, c.scope, sha256.Sum256(canonical)))
}

// call sends a request with a formatted body.
func (c *awsConnection) call(action, format string, arguments ...any) ([]byte, error) {
	c.body = fmt.Appendf(c.body[:0], format, arguments...)
	return c.post(action, c.body)
}

// post sends a request. The response is valid until the next one.
func (c *awsConnection) post(action string, body []byte) ([]byte, error) {
	c.head = fmt.Appendf(c.head[:0], requestHead, c.host, c.target, action, len(body), c.contentType, c.date, c.accessKey, c.scope, c.signature(action, body))
	request := net.Buffers{c.head, body}
	if c.signingKey != nil {
		// TLS has no vectored writes.
		c.head = append(c.head, body...)
		request = net.Buffers{c.head}
	}
	if _, err := request.WriteTo(c.socket); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	c.response.Reset()
	if _, err := c.response.ReadFrom(response.Body); err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s: %s", action, response.Status, &c.response)
	}
	return c.response.Bytes(), nil
}
