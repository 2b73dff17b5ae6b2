# Makes the cluster equal to the files in this directory. See docs/admin/ansible.md.
- name: Set up Muster
  hosts: muster_controllers:muster_logins:muster_nodes
  become: true
  gather_facts: false
  roles: [muster]
