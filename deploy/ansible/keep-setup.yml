# Tasks for after the role ansible-wazuh-manager of wazuh-ansible 4.14. The role overwrites ossec.conf and
# local_internal_options.conf, and these tasks repeat the setup before the manager restarts. Without them, the manager does
# not start: run `muster manager setup` and `systemctl restart wazuh-manager` on its host. Change your play to:
#
#   - hosts: manager,worker
#     become: true
#     serial: 1
#     tasks:
#       - block:
#           - ansible.builtin.import_role:
#               name: ../roles/wazuh/ansible-wazuh-manager
#         always:
#           - ansible.builtin.import_tasks: keep-setup.yml
#
# The tasks change nothing on a host that has not moved. After the move, the cluster owns some of what the role writes:
#
# - muster.toml takes precedence over the role's `connection` for agents, `authd`, `cluster` and `agents_disconnection_time`.
# - Change rules and decoders with `muster ruleset put`. Keep the role's files the same, or the node reverts them.
# - Remove the variables `shared_agent_config` and `agent_groups`, and use `muster groups`.
- name: Keep the manager set up for muster
  tags: always
  block:
    - name: Find out whether this manager has moved to muster
      ansible.builtin.stat:
        path: "{{ wazuh_dir | default('/var/ossec') }}/backup/muster-setup"
      register: muster_record

    - name: Repeat the setup
      ansible.builtin.command: muster manager setup --yes -o json
      when: muster_record.stat.exists
      register: muster_setup
      changed_when: muster_setup.rc == 0 and (muster_setup.stdout | from_json).written
      notify: restart wazuh-manager

    - name: Restart the manager now
      ansible.builtin.meta: flush_handlers

    - name: Wait until this host works, before the next one restarts
      ansible.builtin.command: muster manager check
      when: muster_record.stat.exists
      register: muster_check
      until: muster_check is not failed
      retries: 36
      delay: 5
      changed_when: false
