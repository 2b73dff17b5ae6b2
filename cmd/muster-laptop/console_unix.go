//go:build unix

package main

// enableEscapes is only needed on Windows.
func enableEscapes() (restore func()) { return func() {} }
