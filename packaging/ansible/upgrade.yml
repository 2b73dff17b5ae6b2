# Installs the packages on every host while jobs keep running. See docs/admin/upgrading.md for what follows.
- name: Upgrade one controller at a time
  hosts: muster_controllers
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tasks:
    - &await_controllers
      name: Wait until every controller works
      ansible.builtin.command: muster controllers list --json
      register: controllers
      until: controllers.rc == 0 and not (controllers.stdout | from_json)['items'] | map(attribute='state', default='unknown') | difference(['leading', 'following'])
      retries: 150
      delay: 2
      changed_when: false
      check_mode: false
    - &install
      name: Install the packages
      ansible.builtin.import_role: {name: muster, tasks_from: install}
    - *await_controllers

# Ansible would end the playbook at the first batch without a reachable host.
- name: Find the other hosts that are up
  hosts: muster_logins:muster_nodes:!muster_controllers
  gather_facts: false
  tasks:
    - name: Connect
      ansible.builtin.ping:
    - name: Note the hosts that responded
      ansible.builtin.group_by: {key: muster_reachable}
      changed_when: false

- name: Upgrade them
  hosts: muster_reachable
  become: true
  gather_facts: false
  serial: [1, 25%]
  tasks:
    - *install
