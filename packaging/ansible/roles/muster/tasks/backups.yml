- name: Check how long backups are kept
  ansible.builtin.assert:
    that: muster_backup_days | int >= 1
    fail_msg: muster_backup_days must be a number of days, at least 1
    quiet: true

- name: Install the units that take backups
  ansible.builtin.copy: {content: "{{ item.text }}", dest: "/etc/systemd/system/{{ item.name }}", mode: "0644"}
  loop:
    # systemd skips the later commands if one fails, so a failed backup deletes no old one.
    - name: muster-backup.service
      text: |
        [Unit]
        Description=Back up the Muster cluster

        [Service]
        Type=oneshot
        Environment="DIR={{ muster_backup_dir }}"
        ExecStart=/bin/mkdir -p ${DIR}
        ExecStart=/bin/sh -c 'exec muster backup --force "$$DIR/muster-$$(date -I).backup"'
        ExecStart=/usr/bin/find ${DIR}/ -maxdepth 1 -name muster-*.backup -mtime +{{ muster_backup_days | int - 1 }} -delete
    - name: muster-backup.timer
      text: |
        [Unit]
        Description=Back up the Muster cluster every night

        [Timer]
        OnCalendar=03:00
        RandomizedDelaySec=1h

        [Install]
        WantedBy=timers.target
  loop_control: {label: "{{ item.name }}"}
  register: muster_backup_units

- name: Start the timer
  ansible.builtin.systemd:
    name: muster-backup.timer
    enabled: true
    state: started
    daemon_reload: "{{ muster_backup_units is changed }}"
  when: not (ansible_check_mode and muster_backup_units is changed) # a preview has not installed it
