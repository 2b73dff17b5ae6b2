package main

import (
	"os"

	"golang.org/x/sys/windows"
)

// enableEscapes makes the console interpret the output of a Unix terminal.
func enableEscapes() (restore func()) {
	console := windows.Handle(os.Stdout.Fd())
	var mode uint32
	if windows.GetConsoleMode(console, &mode) != nil {
		return func() {}
	}
	windows.SetConsoleMode(console, mode|windows.ENABLE_PROCESSED_OUTPUT|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) // an old one shows them
	return func() { windows.SetConsoleMode(console, mode) }
}
