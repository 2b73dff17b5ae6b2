package x11

import (
	"encoding/binary"
	"errors"
	"io"
)

// authProtocol is the only authorization protocol that is supported, as in Slurm.
const authProtocol = "MIT-MAGIC-COOKIE-1"

// Sizes in a client's setup request; see "Connection Setup" in the X Window System Protocol.
const (
	setupPrefixBytes = 6  // byte order and protocol version
	setupHeaderBytes = 12 // the prefix and the lengths of the authorization name and data
	maxAuthBytes     = 1024
)

// ErrBadCookie is returned by ReadSetup for a client that does not have the expected cookie.
var ErrBadCookie = errors.New("invalid " + authProtocol + " key")

// order is the byte order of an X connection.
type order interface {
	binary.ByteOrder
	binary.AppendByteOrder
}

// byteOrder returns the byte order that a setup request selects.
func byteOrder(setup []byte) order {
	if setup[0] == 'B' {
		return binary.BigEndian
	}
	return binary.LittleEndian
}

// padded rounds n up to the protocol's alignment of four bytes.
func padded(n int) int { return (n + 3) &^ 3 }

func appendPadded(dst, data []byte) []byte {
	return append(append(dst, data...), make([]byte, padded(len(data))-len(data))...)
}

// ReadSetup reads a client's setup request and checks its cookie with isCookie. It returns the
// part of the request before the authorization, also if the error is ErrBadCookie.
func ReadSetup(client io.Reader, isCookie func([]byte) bool) (setup []byte, err error) {
	header := make([]byte, setupHeaderBytes)
	if _, err := io.ReadFull(client, header); err != nil {
		return nil, err
	}
	setup = header[:setupPrefixBytes]
	nameBytes := int(byteOrder(setup).Uint16(header[6:]))
	dataBytes := int(byteOrder(setup).Uint16(header[8:]))
	if nameBytes+dataBytes > maxAuthBytes {
		return setup, ErrBadCookie
	}
	auth := make([]byte, padded(nameBytes)+padded(dataBytes))
	if _, err := io.ReadFull(client, auth); err != nil {
		return nil, err
	}
	given := auth[padded(nameBytes):][:dataBytes]
	if string(auth[:nameBytes]) != authProtocol || !isCookie(given) {
		return setup, ErrBadCookie
	}
	return setup, nil
}

// SetupRequest returns a complete setup request that presents cookie. setup is a result of
// ReadSetup.
func SetupRequest(setup, cookie []byte) []byte {
	out := append([]byte(nil), setup...)
	out = byteOrder(setup).AppendUint16(out, uint16(len(authProtocol)))
	out = byteOrder(setup).AppendUint16(out, uint16(len(cookie)))
	out = append(out, 0, 0)
	return appendPadded(appendPadded(out, []byte(authProtocol)), cookie)
}

// SetupFailure returns the response that refuses a client, which then prints reason. setup is a
// result of ReadSetup, and reason has at most 255 bytes.
func SetupFailure(setup []byte, reason string) []byte {
	out := append([]byte{0, byte(len(reason))}, setup[2:]...)
	out = byteOrder(setup).AppendUint16(out, uint16(padded(len(reason))/4))
	return appendPadded(out, []byte(reason))
}

// Address families in an authority file; see Xau(3).
const (
	familyIPv4  = 0
	familyIPv6  = 6
	familyLocal = 256 // the address is a host name
	familyWild  = 65535
)

// authEntry is an entry of an authority file.
type authEntry struct {
	family                        uint16
	address, number, name, cookie string
}

// parseAuthority returns the entries of an authority file, up to the first incomplete entry.
func parseAuthority(b []byte) []authEntry {
	var entries []authEntry
	for len(b) >= 2 {
		e := authEntry{family: binary.BigEndian.Uint16(b)}
		b = b[2:]
		for _, field := range []*string{&e.address, &e.number, &e.name, &e.cookie} {
			if len(b) < 2 || len(b)-2 < int(binary.BigEndian.Uint16(b)) {
				return entries
			}
			end := 2 + int(binary.BigEndian.Uint16(b))
			*field = string(b[2:end])
			b = b[end:]
		}
		entries = append(entries, e)
	}
	return entries
}

func (e *authEntry) appendTo(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint16(dst, e.family)
	for _, field := range []string{e.address, e.number, e.name, e.cookie} {
		dst = append(binary.BigEndian.AppendUint16(dst, uint16(len(field))), field...)
	}
	return dst
}

// Authority returns the contents of an authority file for the display with the given number on
// host. Its second entry matches any host name, as a container may have its own.
func Authority(host, number string, cookie []byte) []byte {
	e := authEntry{family: familyLocal, address: host, number: number, name: authProtocol, cookie: string(cookie)}
	out := e.appendTo(nil)
	e.family = familyWild
	return e.appendTo(out)
}
