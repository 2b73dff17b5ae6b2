- name: Check that there are packages
  ansible.builtin.assert:
    that: muster_packages | length > 0
    fail_msg: Put Muster's package in {{ playbook_dir }}/packages, or set muster_packages.
    quiet: true

- name: Copy the packages
  ansible.builtin.copy: {src: "{{ item }}", dest: /var/cache/muster-packages/, mode: "0644"}
  loop: "{{ muster_packages }}"

# Neither command removes a package that conflicts, such as Slurm's.
- name: Install the packages
  ansible.builtin.command:
    cmd: >-
      {{ 'dnf install -y' if muster_packages[0].endswith('.rpm') else 'apt-get install -y --no-remove -o DPkg::Lock::Timeout=300' }}
      ./{{ muster_packages | map('basename') | join(' ./') }}
    chdir: /var/cache/muster-packages
  environment: {DEBIAN_FRONTEND: noninteractive}
  when: not ansible_check_mode

- name: Delete the copies
  ansible.builtin.file: {path: /var/cache/muster-packages, state: absent}
