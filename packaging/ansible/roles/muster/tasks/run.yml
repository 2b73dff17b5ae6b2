- name: "{{ muster_step }}"
  ansible.builtin.command: "{{ muster_command }}"
  register: muster_result
  changed_when: muster_result.rc == 0 and (muster_result.stdout | from_json).changed
  check_mode: false # the command is then a preview

- name: Show the changes
  ansible.builtin.debug: {msg: "{{ (muster_result.stdout | from_json).changes }}"}
  when: muster_result is changed
