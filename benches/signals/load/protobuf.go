// Writes and reads the protobuf wire format.

package main

import (
	"encoding/binary"
	"slices"
)

type proto struct{ b []byte }

func (p *proto) tag(field, kind int) { p.b = binary.AppendUvarint(p.b, uint64(field<<3|kind)) }

func (p *proto) integer(field int, value uint64) {
	p.tag(field, 0)
	p.b = binary.AppendUvarint(p.b, value)
}

func (p *proto) fixed(field int, value uint64) {
	p.tag(field, 1)
	p.b = binary.LittleEndian.AppendUint64(p.b, value)
}

func (p *proto) text(field int, value string) {
	p.tag(field, 2)
	p.b = append(binary.AppendUvarint(p.b, uint64(len(value))), value...)
}

func (p *proto) message(field int, content func()) {
	p.tag(field, 2)
	start := len(p.b)
	content()
	var length [binary.MaxVarintLen32]byte
	p.b = slices.Insert(p.b, start, length[:binary.PutUvarint(length[:], uint64(len(p.b)-start))]...)
}

// attributes writes pairs of a key and a string or an integer.
func (p *proto) attributes(field int, pairs ...any) {
	for at := 0; at < len(pairs); at += 2 {
		p.message(field, func() {
			p.text(1, pairs[at].(string))
			p.message(2, func() {
				if text, isText := pairs[at+1].(string); isText {
					p.text(1, text)
				} else {
					p.integer(3, uint64(pairs[at+1].(int)))
				}
			})
		})
	}
}

// eachMessage visits the length-delimited fields of a message that have the number wanted.
func eachMessage(data []byte, wanted uint64, visit func([]byte)) {
	for len(data) > 0 {
		key, width := binary.Uvarint(data)
		data = data[width:]
		value, width := binary.Uvarint(data)
		switch key & 7 {
		case 1:
			width = 8
		case 5:
			width = 4
		case 2:
			if key>>3 == wanted {
				visit(data[width : width+int(value)])
			}
			width += int(value)
		}
		data = data[width:]
	}
}
