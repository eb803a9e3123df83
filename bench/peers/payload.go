// Generates the text from which message bodies are cut.

package main

import (
	cryptorand "crypto/rand"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"time"
)

// filler returns random text that LZ4 cannot compress, or synthetic order events.
func filler(json bool) (text []byte) {
	if !json {
		random := make([]byte, fillerBytes)
		cryptorand.Read(random)
		return base64.URLEncoding.AppendEncode(nil, random)
	}
	pick := func(values ...string) string { return values[rand.IntN(len(values))] }
	for at := time.Now().UTC(); len(text) < fillerBytes+messageBytes; at = at.Add(rand.N(time.Second)) {
		text = fmt.Appendf(text, `{"id":"%016x%016x","type":"order.%s","time":"%s","customer":{"id":%d,"country":"%s"},"items":[`,
			rand.Uint64(), rand.Uint64(), pick("created", "paid", "shipped", "cancelled"), at.Format(time.RFC3339Nano),
			rand.IntN(1e7), pick("US", "DE", "BR", "IN", "JP", "PT"))
		for range 1 + rand.IntN(5) {
			text = fmt.Appendf(text, `{"sku":"SKU-%06d","category":"%s","quantity":%d,"price":%.2f},`,
				rand.IntN(1e6), pick("books", "garden", "electronics", "clothing"), 1+rand.IntN(4), 200*rand.Float64())
		}
		text = append(text[:len(text)-1], "]}"...)
	}
	return text
}
