muster_roles: >-
  {{ (['controller'] if 'muster_controllers' in group_names else ['login'] if 'muster_logins' in group_names else [])
     + (['compute'] if 'muster_nodes' in group_names else []) }}
# Holds the secrets and files during a run. It is in memory.
muster_stage: /run/muster-ansible
# The relative paths in the configuration's script keys, such as job_submit.lua.
muster_scripts: >-
  {{ lookup('file', muster_config) | regex_findall('(?m)^\s*script\s*=\s*["\x27]([^/"\x27][^"\x27]*)') }}
# Each controller of the inventory, with the port in its [[controller]] table, if that has one. Ansible cannot parse TOML.
muster_controller_tables: >-
  {{ lookup('file', muster_config) | regex_findall('(?m)^\s*\[\[controller\]\].*((?:\n(?!\s*\[).*)*)') }}
muster_declared_addresses: >-
  {% for host in groups.muster_controllers %}
  {% set table = muster_controller_tables | select('search', '(?m)^ *name *= *.' + host.split('.')[0] + '[\x22\x27]') | join %}
  {{ ([host] + table | regex_findall('(?m)^ *port *=[^0-9]*([0-9]+)')) | join(':') }}
  {% endfor %}
muster_dry_run: "{{ '--dry-run' if ansible_check_mode else '' }}"
muster_apply: "{{ 'diff' if ansible_check_mode else 'apply --force' if muster_force | bool else 'apply' }}"
muster_up: >-
  muster up --json {{ muster_dry_run }} --name {{ inventory_hostname_short }} --secrets {{ muster_stage }}
  --controllers {{ muster_controller_addresses | join(',') }} --timeout {{ muster_timeout }}
