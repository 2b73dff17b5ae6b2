# With SELinux enforcing, the setup of docs/admin/ssh.md admits a user with a job, and only such a user.
test "$(getenforce)" = Enforcing
ps -o label= -C sshd | grep :sshd_t:
sh -e /ssh-setup.sh
# This script runs as a service, for which the policy would confine the client's programs.
chcon -t bin_t /usr/bin/ssh /usr/bin/ssh-keygen /usr/bin/ssh-agent
create_ssh_key
restorecon -R .ssh
if login true; then exit 1; fi

id=$(as_user sbatch --parsable --mem=200M --wrap 'touch /tmp/of-job started; sleep infinity')
await test -e started
login "grep /job_$id /proc/self/cgroup && ls /tmp/of-job"
as_user ssh-agent ssh -A vm 'test -S "$SSH_AUTH_SOCK"'
if muster doctor | grep SELinux; then exit 1; fi

# Without the module, nobody can log in, and muster doctor says why.
semodule --priority 200 --remove muster
if login true; then exit 1; fi
muster doctor | grep SELinux
scancel "$id"
