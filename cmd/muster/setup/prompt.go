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
)

// tokenLabel is the prompt for a token, and precedes the tokens that Init prints. If such a line is pasted into a shell by
// mistake, the label keeps the token out of the arguments of the program that handles unknown commands.
const tokenLabel = "Token: "

var errNoToken = errors.New("no token was given; paste it when asked in a terminal, or pass it on standard input")

// readToken reads a join token from the first line of in. If in is a terminal, it prompts on out and does not echo.
func readToken(in io.Reader, out io.Writer) (*identity.Token, error) {
	line, err := readSecretLine(in, out)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read the token: %w", err)
	}
	line = strings.TrimSpace(line)
	if line == "" {
		return nil, errNoToken
	}
	return identity.ParseToken(strings.TrimPrefix(line, tokenLabel))
}

func readSecretLine(in io.Reader, out io.Writer) (string, error) {
	if !stdio.IsTerminal(in) {
		return bufio.NewReader(in).ReadString('\n')
	}
	file := in.(*os.File)
	// In raw mode, Ctrl-C ends the input instead of the process, which would leave the echo off.
	saved, err := term.MakeRaw(int(file.Fd()))
	if err != nil {
		return "", err
	}
	defer term.Restore(int(file.Fd()), saved)
	return term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, out}, "").ReadPassword(tokenLabel)
}
