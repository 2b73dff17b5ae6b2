package opt

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf16"

	"pgregory.net/rapid"
)

func TestDirectives_MeanWhatWasTypedOrPasted(t *testing.T) {
	runDirectiveTests(t, []directiveTest{
		{"indented", " \t#SBATCH -J zz", "JobName=zz"},
		{"indented with no-break spaces", "\u00a0\u00a0#SBATCH -J zz", "JobName=zz"},
		{"after a zero-width space", "\u200b#SBATCH -J zz", "JobName=zz"},
		{"after a line that looks empty", "\u00a0\n#SBATCH -J zz", "JobName=zz"},
		{"indented PBS", "  #PBS -N zz", "JobName=zz"},
		{"PBS resources in any case", "#PBS –l Walltime=1:00:00,nodes=1:PPN=2", "TimeLimit=0-01:00 Tasks=2 Nodes=1-1"},
		{"GPUs of PBS Pro", "#PBS -l select=2:ngpus=1", "Nodes=2-2 Gres=gpu:1"},
		{"CRLF in the directives only", "#SBATCH -J zz\r", "JobName=zz"},
		{"no-break space between options", "#SBATCH\u00a0--job-name=train\u00a0--gres=gpu:1\u00a0", "JobName=train Gres=gpu:1"},
		{"typographic quotes", "#SBATCH --output=“run 1.out” -J ‘a b’", "JobName=a b StdOut=run 1.out"},
		{"apostrophe", "#SBATCH --comment=Ann’s", "Comment=Ann’s"},
		{"typographic quotes inside plain ones", `#SBATCH --comment="the “big” run"`, "Comment=the “big” run"},
		{"en dash for two hyphens", "#SBATCH –gres=gpu:1", "Gres=gpu:1"},
		{"hyphen and en dash", "#SBATCH -–gres=gpu:1", "Gres=gpu:1"},
		{"en dash for one hyphen", "#SBATCH –N 2–3", "Nodes=2-3"},
		{"dash in a name", "#SBATCH -J a–b", "JobName=a–b"},
		{"spaces around the equals sign", "#SBATCH --mem = 3G --time= 5 --job-name =zz", "JobName=zz TimeLimit=0-00:05 Mem=1/3072"},
		{"space after a comma", "#SBATCH --partition=a, b", "Partition=a,b"},
		{"short option with an equals sign", "#SBATCH -o=run.out", "StdOut=run.out"},
		{"binary unit", "#SBATCH --mem=4GiB", "Mem=1/4096"},
		{"fraction", "#SBATCH --mem=1.5G", "Mem=1/1536"},
		{"empty quotes", `#SBATCH --comment "" -J zz`, "JobName=zz"},
		{"tilde", "#SBATCH --output=~/run.out --chdir=~", "StdOut=/home/ann/run.out WorkDir=/home/ann"},
		{"HOME", "#SBATCH --output=$HOME/%j.out --chdir=${HOME}/proj", "StdOut=/home/ann/%j.out WorkDir=/home/ann/proj"},
		{"variable in a directory", "#SBATCH --output=$SCRATCH/run.out --chdir=$SCRATCH", "StdOut=/scratch/100%%/run.out WorkDir=/scratch/100%"},
		{"tilde in a file's name", "#SBATCH --output=~run.out", "StdOut=~run.out"},
	})
}

func TestDirectives_RefusalsNameTheLineAndTheCause(t *testing.T) {
	for directive, want := range map[string]string{
		"-exclusive":                     "line 2: a long option needs two dashes: --exclusive",
		"--Mem=4G":                       "line 2: did you mean --mem?",
		"-o ${NOPE:-/tmp}/o.out":         "line 2: ${NOPE:-/tmp} has no value",
		"-e $(pwd)/e.out":                "line 2: $(pwd) has no value",
		"-D `pwd`":                       "line 2: `pwd` has no value",
		"\n#PBS -l mem=1,5gb":            `line 3: "5gb" is not NAME=VALUE`,
		"\n#PBS -l walltime = 1:00:00":   `line 3: "=" is not an option`,
		"\n#PBS -l walltime=soon":        "line 3: give minutes",
		"-output=run.out":                "line 2: a long option needs two dashes: --output",
		"--job_name=a":                   "line 2: did you mean --job-name?",
		"--mem=3 GB":                     `line 2: "GB" is not an option`,
		"--mem=0.5":                      `line 2: invalid size "0.5"`,
		"--signal=FOO":                   `line 2: "FOO" is not valid for --signal=SPEC`,
		"--gres=gpu：1":                   "U+FF1A (FULLWIDTH COLON)",
		"--job-name\n#SBATCH --gpus=1":   "line 2: it would take --gpus=1 for its value",
		"--output=~bob/run.out":          "line 2: ~bob is not expanded",
		"--output=$UNSET/run.out":        "line 2: $UNSET has no value",
		"--output=$SLURM_JOB_ID/run.out": "line 2: $SLURM_JOB_ID has no value",
	} {
		if _, err := readJob(t, "#!/bin/sh\n#SBATCH "+directive+"\n"); !strings.Contains(Hint(err), want) {
			t.Errorf("%q: got %v with the hint %q, want %q", directive, err, Hint(err), want)
		}
	}
}

func TestDirectives_WarnOnlyOfLinesThatWereMeant(t *testing.T) {
	for line, want := range map[string]string{
		"#sbatch --gres=gpu:1":             "line 2 is ignored, because it starts with #sbatch instead of #SBATCH",
		"#SBACTH --gres=gpu:1":             "starts with #SBACTH",
		"#SBTCH -n 2":                      "starts with #SBTCH",
		"SBATCH --gres=gpu:1":              "starts with SBATCH",
		"#SВATCH -n 2":                     "line 2 is ignored",
		"#SBATCH -J run#2":                 "ends at the #",
		"#SBATCH -o $SLURM_JOB_ID.out":     "$SLURM_JOB_ID is not expanded in the file name of --output",
		"true\n  #SBATCH -n 2":             "#SBATCH on line 3 is ignored",
		"#SBATCH -J a #SBATCH -t 10":       "the #SBATCH in the middle of line 2 is ignored",
		"#SBATCH -J a\u2028#SBATCH -t 10":  "the #SBATCH in the middle of line 2 is ignored",
		`#SBATCH -o logs\o.out`:            "the backslash in the value of --output on line 2 is dropped",
		"#SBATCH --mail-type=BEGIN,FAILED": "--mail-type=FAILED has no effect",
		"#pbs -l nodes=2":                  "starts with #pbs instead of #PBS",
		"#PBS -l walltme=10":               "#PBS -l walltme=10 on line 2 is ignored",
		"#SBATCH --begin=04.03.27":         "is read with the month first, as April 3, 2027",
		"#PBS -V -j oe":                    "",
		"#SBATCH -J a ##SBATCH -t 10":      "",
		"#SBATCH -J a # was #SBATCH -J b":  "",
		"##SBATCH -n 2":                    "",
		"# SBATCH -n 2":                    "",
		"#!SBATCH -n 2":                    "",
		"#-SBATCH -n 2":                    "",
		"#xSBATCH -n 2":                    "",
		"#sbatch -n 2 job.sh":              "",
		"sbatch --wrap=true":               "",
		"  #SBATCH lines come first":       "",
		"sbatch <<EOF\n#SBATCH -n 2\nEOF":  "",
	} {
		jobs, err := readJob(t, "#!/bin/sh\n"+line+"\n")
		if err != nil {
			t.Errorf("%q: %v", line, err)
		} else if got := strings.Join(jobs[0].Warnings, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got the warnings %q, want %q", line, got, want)
		}
	}
}

func utf16Script(text string) string {
	data := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		data = append(data, byte(unit), byte(unit>>8))
	}
	return string(data)
}

// resave returns text as one of the usual editors saves it.
func resave(t *rapid.T, text string) string {
	text = strings.ReplaceAll(text, "\n", rapid.SampledFrom([]string{"\n", "\r\n", "\r"}).Draw(t, "line end"))
	return rapid.SampledFrom([]string{text, "\ufeff" + text, utf16Script(text)}).Draw(t, "encoding")
}

func TestDirectives_MarksLineEndsAndSpacesChangeNothing(t *testing.T) {
	options := []string{"-J train", "--time=1-00:00", "--gres=gpu:a100:2", "--mem 3G", "-N 2-4", "--output=run.out", "-p a,b", "--comment=größe"}
	space := rapid.StringOfN(rapid.RuneFrom([]rune(" \t\u00a0\u2009\u202f\u3000")), 1, 3, -1)
	margin := rapid.OneOf(rapid.SampledFrom([]string{"", "\u200b", "\ufeff"}), space)
	rapid.Check(t, func(rt *rapid.T) {
		clean, pasted := "#!/bin/sh\n", "#!/bin/sh"+margin.Draw(rt, "after the interpreter")+"\n"
		for _, words := range rapid.SliceOf(rapid.SliceOfN(rapid.SampledFrom(options), 0, 3)).Draw(rt, "lines") {
			line := strings.Join(append([]string{"#SBATCH"}, words...), " ")
			clean += line + "\n"
			pasted += margin.Draw(rt, "indent") + strings.ReplaceAll(line, " ", space.Draw(rt, "space")) + margin.Draw(rt, "end") + "\n"
		}
		want := describe(readJob(t, clean+"true\n"))
		if got := describe(readJob(t, resave(rt, pasted+"true\n"))); got != want || strings.HasPrefix(want, "REJECTED") {
			rt.Errorf("got  %s\nwant %s", got, want)
		}
	})
}

func TestCleanScript_RestoresTheCommandsHoweverTheyWereSaved(t *testing.T) {
	const script = "#!/bin/sh\n#SBATCH -n 2\n\n\u00a0echo “größe”\u00a0–n\ncat <<EOF\n\ttext\nEOF\n"
	rapid.Check(t, func(t *rapid.T) {
		if got, err := CleanScript([]byte(resave(t, script))); string(got) != script || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestCleanScript_KeepsAPayloadByteForByte(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		script := append([]byte("#!/bin/sh\ntail -n +4 \"$0\" | tar xz\nexit\n\r\n\x00"), rapid.SliceOf(rapid.Byte()).Draw(t, "payload")...)
		if got, err := CleanScript(bytes.Clone(script)); !bytes.Equal(got, script) || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestCleanScript_RefusalsNameTheCause(t *testing.T) {
	for script, want := range map[string]string{
		"#!/bin/sh\r\nexit\r\n\x1f\x8b\x00":  "line 3 holds binary data",
		"#!/bin/sh\ntrue\ncd data\r\n":       "line 3 ends in CRLF",
		"\n#!/bin/sh\n":                      "remove the empty lines",
		"  #!/bin/sh\n":                      "remove the indentation",
		"\u200b#!/bin/sh\n":                  "U+200B (ZERO WIDTH SPACE)",
		"#！/bin/sh\n":                        "U+FF01 (FULLWIDTH EXCLAMATION MARK)",
		utf16Script("#!/bin/sh\ntrue\n")[2:]: "UTF-16 without a byte order mark",
	} {
		if _, err := CleanScript([]byte(script)); !strings.Contains(Hint(err), want) {
			t.Errorf("%q: got %v with the hint %q, want %q", script, err, Hint(err), want)
		}
	}
}
