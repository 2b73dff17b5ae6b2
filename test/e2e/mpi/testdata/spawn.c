/* Spawns processes through PMI 1.1, as MPI_Comm_spawn does. It is also the spawned program. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *ask(const char *text)
{
	static char answer[4096];
	int fd = atoi(getenv("PMI_FD"));
	ssize_t n = write(fd, text, strlen(text)) < 0 ? -1 : read(fd, answer, sizeof answer - 1);
	answer[n > 0 ? n - 1 : 0] = 0; /* strip the newline */
	return answer;
}

int main(int argc, char **argv)
{
	char text[2048];

	ask("cmd=init pmi_version=1 pmi_subversion=1\n");
	if (getenv("PMI_SPAWNED")) {
		snprintf(text, sizeof text, "cmd=get kvsname=%s key=PORT\n", strstr(ask("cmd=get_my_kvsname\n"), "kvsname=") + 8);
		printf("%s of %s, %s %s %s\n", getenv("PMI_RANK"), getenv("PMI_SIZE"), argv[1], argv[2], ask(text));
	} else {
		snprintf(text, sizeof text, "mcmd=spawn\nnprocs=2\nexecname=%s\ntotspawns=1\nspawnssofar=1\nargcnt=2\narg1=two words\narg2=:\n"
			"preput_num=1\npreput_key_0=PORT\npreput_val_0=tag#0$x\ninfo_num=0\nendcmd\n", argc > 1 ? argv[1] : argv[0]);
		printf("starts others: %s\n", ask(text));
	}
	fflush(stdout);
	ask("cmd=finalize\n");
	return 0;
}
