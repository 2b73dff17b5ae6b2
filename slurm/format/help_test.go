package format

import (
	"strings"
	"testing"
)

// Slurm 26.05 lists squeue's letters in the order of their fields' names.
func TestHelpLetters(t *testing.T) {
	const want = "%a %F %K %B %o %k %O %I %X %E %e %x %f %G %g %i %A %W %c %m %d %j %y %N %C %D %h %P %p %Q %q %r %R %n %v %Y %z %s %H %S %T %t %V %J %L %l %M %U %u %w %Z"
	if got := strings.Join(strings.Fields(string(HelpLetters(JobFields()))), " "); got != want {
		t.Errorf("squeue --helpformat lists\n%s, want\n%s", got, want)
	}
}

// Clients pass every name from sacct --helpformat back to --format.
func TestAcctHelp_NamesAreAccepted(t *testing.T) {
	names := strings.Fields(string(AcctHelp()))
	columns, err := ParseAcctColumns(strings.Join(names, ","))
	if err != nil || len(columns) != len(names) || len(names) < 100 {
		t.Errorf("%d names give %d columns: %v", len(names), len(columns), err)
	}
	if text := strings.Join(names, " "); !strings.Contains(text, " ReqTRES Reservation ReservationId ReqReservation Restarts ") {
		t.Errorf("reservation fields are out of order: %s", text)
	}
}
