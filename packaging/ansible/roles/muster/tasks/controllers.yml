- ansible.builtin.import_tasks: run.yml
  vars:
    muster_step: Bring up the controllers
    muster_command: >-
      {{ muster_up }} --role controller
      {% if muster_create | bool %} --create --conf {{ muster_stage }}/{{ muster_config | basename }} {% endif %}

- name: Note the controllers that work
  ansible.builtin.group_by: {key: muster_working}
  when: not (ansible_check_mode and muster_result is changed)
  changed_when: false

- name: Apply the files on one of them
  when: inventory_hostname in (groups.muster_working | default([]))[:1]
  block:
    - ansible.builtin.import_tasks: run.yml
      vars:
        muster_step: Apply the secrets
        muster_command: muster secrets apply --json {{ muster_dry_run }} {{ muster_stage }}/controller.secret
    - ansible.builtin.import_tasks: run.yml
      vars:
        muster_step: Apply the configuration
        muster_command: muster conf {{ muster_apply }} --json {{ muster_stage }}/{{ muster_config | basename }}
    - ansible.builtin.import_tasks: run.yml
      vars:
        muster_step: Apply the accounts
        muster_command: muster accounts {{ muster_apply }} --json {{ muster_stage }}/{{ muster_accounts | basename }}
      when: muster_accounts is exists

# scontrol reconfigure applies this copy, so it must never be one that the cluster has refused.
- name: Read the current configuration
  ansible.builtin.command: {cmd: muster conf show, strip_empty_ends: false}
  register: muster_current
  changed_when: false

- name: Keep a copy of it
  ansible.builtin.copy: {content: "{{ muster_current.stdout }}", dest: /etc/muster/cluster.toml, mode: "0644"}
  when: not ansible_check_mode

- name: Set up nightly backups
  ansible.builtin.import_tasks: backups.yml
