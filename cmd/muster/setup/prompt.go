package setup

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"muster/api/identity"
	"muster/internal/stdio"
	"muster/internal/textfile"
)

// tokenLabel is the prompt for a token, and precedes the tokens that Init prints. If such a line is pasted into a shell by
// mistake, the label keeps the token out of the arguments of the program that handles unknown commands.
const tokenLabel = "Token: "

var errNoToken = errors.New("no token was given; paste it when asked in a terminal, or pass it on standard input")

// maxSecretBytes bounds a file with a secret, and the input that may precede a token.
const maxSecretBytes = 1 << 20

// readToken reads a join token from the first line of in that is not blank. If in is a terminal, it prompts on out and does not echo.
func readToken(in io.Reader, out io.Writer) (*identity.Token, error) {
	line, err := ReadSecretLine(in, out, tokenLabel)
	if errors.Is(err, io.EOF) {
		return nil, errNoToken
	}
	if err != nil {
		return nil, fmt.Errorf("read the token: %w", err)
	}
	return identity.ParseToken(strings.TrimPrefix(line, strings.TrimSpace(tokenLabel)))
}

// ReadSecretLine returns the first line of in that is not blank. If in is a terminal, it prompts on out and does not echo.
func ReadSecretLine(in io.Reader, out io.Writer, prompt string) (string, error) {
	if !stdio.IsTerminal(in) {
		lines := bufio.NewReader(textfile.NewDecoder(io.LimitReader(in, maxSecretBytes)))
		return skipBlankLines(func() (string, error) { return textfile.ReadLine(lines, maxSecretBytes) })
	}
	file := in.(*os.File)
	// In raw mode, Ctrl-C ends the input instead of the process, which would leave the echo off.
	saved, err := term.MakeRaw(int(file.Fd()))
	if err != nil {
		return "", err
	}
	defer term.Restore(int(file.Fd()), saved)
	terminal := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, out}, "")
	return skipBlankLines(func() (string, error) { return terminal.ReadPassword(prompt) })
}

func skipBlankLines(next func() (string, error)) (string, error) {
	for {
		line, err := next()
		if line = textfile.Trim(line); line != "" || err != nil {
			return line, err
		}
	}
}
