# With the setup of docs/admin/ssh.md, an SSH login cannot start a process outside its job.
sh -e /ssh-setup.sh
create_ssh_key
escape() { login systemd-run --user --wait cp /proc/self/cgroup escaped; }

id=$(as_user sbatch --parsable --mem=200M --wrap 'touch started; sleep infinity')
await test -e started
login "printenv XDG_SESSION_ID && grep /job_$id /proc/self/cgroup"
if escape; then exit 1; fi
test ! -e escaped

# Without the mask, the same command does leave the job.
systemctl unmask user@.service
await sh -c '! loginctl show-user alice'
escape
grep /user.slice/ escaped
scancel "$id"
