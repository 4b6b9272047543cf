# Tasks for after the role ansible-wazuh-manager of wazuh-ansible 4.14. The role overwrites ossec.conf and
# local_internal_options.conf, and these tasks repeat the setup before the manager restarts. See docs/operations/ansible.md.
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
