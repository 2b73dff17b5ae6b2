package connection

import (
	"bufio"
	"errors"
	"fmt"
	"strings"
	"testing"

	"muster/api/laptop"
)

func TestGreeting_FollowsNoiseAndNamesTheRelease(t *testing.T) {
	logins := 0
	greet := func(output string) error {
		return awaitGreeting(bufio.NewReader(strings.NewReader(output)), func() { logins++ })
	}
	noise := "from .bashrc" + loggedIn + "\n" + strings.Repeat("x", 10000) + "\n"
	if err := greet(noise + fmt.Sprintf(laptop.Greeting, laptop.Version, "9.9")); err != nil || logins != 1 {
		t.Errorf("got %v after %d logins", err, logins)
	}
	if err := greet(fmt.Sprintf(laptop.Greeting, laptop.Version+1, "9.9")); err == nil || !strings.Contains(err.Error(), "9.9") {
		t.Errorf("got %v for another protocol", err)
	}
	if err, ok := errors.AsType[*noGreetingError](greet("over quota\n")); !ok || err.output != "over quota\n" {
		t.Errorf("got %v without a greeting", err)
	}
}
