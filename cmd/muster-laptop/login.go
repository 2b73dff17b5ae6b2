package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"muster/cmd/muster-laptop/connection"
	"muster/cmd/muster-laptop/statedir"
)

// loginFile holds the connection.Login of the last muster login.
const loginFile = "login.json"

var errNotLoggedIn = errors.New("you are not logged in; run muster login USER@HOST")

// cluster is where commands run.
type cluster struct {
	dir   statedir.Dir
	login connection.Login
}

func currentCluster(dir statedir.Dir) (*cluster, error) {
	c := &cluster{dir: dir}
	exists, err := dir.Load(loginFile, &c.login)
	if err == nil && !exists {
		err = errNotLoggedIn
	}
	return c, err
}

func (c *cluster) open() (*connection.Command, error) {
	command, err := c.login.Open(c.dir)
	if err != nil {
		return nil, &statusError{status: connectionFailure, err: err}
	}
	return command, nil
}

func parseLogin(args []string) (connection.Login, error) {
	l := connection.Login{Program: "muster"}
	for i := 0; i < len(args); i++ {
		word := args[i]
		program, isProgram := strings.CutPrefix(word, "--program=")
		hasValue := i+1 < len(args)
		switch {
		case isProgram:
			l.Program = program
		case word == "--program" && hasValue:
			i++
			l.Program = args[i]
		case (word == "-F" || word == "-i") && hasValue: // later commands connect from other directories
			i++
			path := args[i]
			if _, err := os.Stat(path); err == nil {
				if path, err = filepath.Abs(path); err != nil {
					return l, err
				}
			}
			l.Options = append(l.Options, word, path)
		case len(word) == 2 && word[0] == '-' && strings.Contains("BbcDEeIJLlmOoPpQRSWw", word[1:]) && hasValue: // see ssh(1)
			i++
			l.Options = append(l.Options, word, args[i])
		case strings.HasPrefix(word, "-"):
			l.Options = append(l.Options, word)
		case l.Host != "":
			return l, fmt.Errorf("got the hosts %s and %s, want one; name a jump host with -J", l.Host, word)
		default:
			l.Host = word
		}
	}
	if l.Host == "" {
		return l, errors.New("name the login host, as in muster login USER@HOST")
	}
	return l, l.Check()
}

// login connects, and only then makes the host that of later commands. Without arguments, it repeats the last login.
func login(dir statedir.Dir, args []string) error {
	c, err := currentCluster(dir)
	if err != nil || len(args) > 0 {
		if c.login, err = parseLogin(args); err != nil {
			return err
		}
	}
	command, err := c.open()
	if err != nil {
		return err
	}
	command.Client.Close()
	if err := dir.Save(loginFile, &c.login); err != nil {
		return err
	}
	_, err = fmt.Printf("Connected to %s.\n", c.login.Host)
	return err
}

func logout(dir statedir.Dir, args []string) error {
	if len(args) > 0 {
		return errors.New("muster logout takes no arguments")
	}
	message := "Logged out. Batch jobs keep running."
	if err := os.Remove(dir.Path(loginFile)); errors.Is(err, os.ErrNotExist) {
		message = "You were not logged in."
	} else if err != nil {
		return err
	}
	if err := connection.CloseAll(dir); err != nil {
		return err
	}
	_, err := fmt.Println(message)
	return err
}
