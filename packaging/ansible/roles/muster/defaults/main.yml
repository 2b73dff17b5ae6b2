# Paths on the machine that runs Ansible.
muster_packages: "{{ query('fileglob', playbook_dir + '/packages/*.deb', playbook_dir + '/packages/*.rpm') }}"
muster_config: "{{ playbook_dir }}/cluster.toml"
muster_accounts: "{{ playbook_dir }}/accounts.cfg" # need not exist
muster_secrets: "{{ playbook_dir }}/secrets" # from muster secrets generate; the files may be encrypted with ansible-vault

# Give these two only on the command line, as in -e muster_create=true.
muster_create: false # create the cluster if no controller has one
muster_force: false # apply files that end jobs or remove nodes

muster_controller_addresses: "{{ muster_declared_addresses.split() }}" # HOST or HOST:PORT
muster_timeout: 5m # how long a host waits for the others

# The nightly backups on each controller.
muster_backup_dir: /var/backups/muster
muster_backup_days: 14 # how long they are kept
