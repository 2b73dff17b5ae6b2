- name: Look for Muster
  ansible.builtin.stat: {path: /usr/bin/muster}
  register: muster_program

# Only upgrade.yml replaces a package, because that restarts the daemons.
- name: Install Muster
  ansible.builtin.import_tasks: install.yml
  when: not muster_program.stat.exists

- name: Set up the host
  when: muster_program.stat.exists or not ansible_check_mode
  block:
    # Ansible makes a new file readable by all before it sets the mode.
    - name: Create a private directory
      ansible.builtin.file: {path: "{{ muster_stage }}", state: directory, mode: "0700"}
      changed_when: false
      check_mode: false
      diff: false

    - name: Stage the host's secrets and files
      ansible.builtin.copy:
        src: "{{ item.src }}"
        dest: "{{ muster_stage }}/"
        mode: "0600"
      vars: {ansible_remote_tmp: /dev/shm} # by default they pass through the home directory, which other hosts may mount
      loop:
        - {role: controller, src: "{{ muster_config }}"}
        - {role: controller, src: "{{ muster_accounts }}", optional: true}
        - {role: controller, src: "{{ muster_secrets }}/controller.secret"}
        - {role: login, src: "{{ muster_secrets }}/login.secret"}
        - {role: compute, src: "{{ muster_secrets }}/compute.secret"}
      loop_control: {label: "{{ item.src | basename }}"}
      when: item.role in muster_roles and (item.optional is undefined or item.src is exists)
      changed_when: false
      check_mode: false
      diff: false

    - name: Stage the scripts that the configuration names
      ansible.builtin.copy:
        src: "{{ [muster_config | dirname, item] | path_join }}"
        dest: "{{ muster_stage }}/{{ item | dirname }}/"
        mode: "0600"
      vars: {ansible_remote_tmp: /dev/shm}
      loop: "{{ muster_scripts }}"
      # The file may hold a copy of a missing script. If not, applying it fails.
      when: "'controller' in muster_roles and [muster_config | dirname, item] | path_join is exists"
      changed_when: false
      check_mode: false
      diff: false

    - name: Set up the controllers
      ansible.builtin.import_tasks: controllers.yml
      when: "'controller' in muster_roles"

    # A secret admits only the hosts that the applied configuration declares.
    - ansible.builtin.import_tasks: run.yml
      vars:
        muster_step: Bring up the nodes and login hosts
        muster_command: "{{ muster_up }} --role {{ muster_roles | join(',') }}"
      when: muster_roles != ['controller']
  always:
    - name: Delete the staged files
      ansible.builtin.file: {path: "{{ muster_stage }}", state: absent}
      changed_when: false
      check_mode: false
