# Moves one Wazuh manager, or a master and its workers, to muster. A second run changes nothing.
# Read docs/operations/manager-host.md first, and install the package on each host. The playbook needs only ansible-core:
#
#   ansible-playbook -i inventory move.yml --check    # shows the plan of the first host, with the trial import
#   ansible-playbook -i inventory move.yml
#
# In the inventory, the group muster_first has the master, or the only manager. muster_others has the workers or new hosts,
# and may be empty. The variables are optional. Keep the passwords in Ansible Vault.
#
#   muster_wui_password        password of wazuh-wui on the first host, if you have changed it
#   muster_password            password of the API user wazuh, if you have changed it; it creates the join tokens
#   muster_floating_addresses  list of floating addresses, the same for all hosts; an empty list removes nothing
#   muster_options             list of further options for one host, such as ["--address", "192.0.2.2"], or
#                              --manager-password-file on a worker whose wazuh-wui password you have changed
#
# Each host keeps its plan in /var/log/muster-move.log. Read its notes. The playbook accepts the first host's scripts for
# active responses, which run as root on each host that joins.
#
# Passwords and tokens go through standard input, because other users and the log of sudo can see a command line.
- name: Move the managers to muster
  hosts: muster_first,muster_others
  serial: 1
  any_errors_fatal: true
  become: true
  gather_facts: false
  vars:
    is_first: "{{ inventory_hostname in groups.muster_first }}"
    options: "{{ ['--yes', '-o', 'json'] + muster_options | default([]) }}"
    floating: "{{ [muster_floating_addresses | default([])] | flatten }}"
    token_pattern: 'muster1\.[^\s'']+'
  tasks:
    - name: Check the inventory
      ansible.builtin.assert:
        quiet: true
        that:
          - groups.muster_first | length == 1
          - muster_password is defined or muster_wui_password is undefined or not groups.muster_others | default([])
        fail_msg: muster_first needs exactly one host. To add hosts to a manager with changed passwords, set muster_password.

    - name: Leave the other hosts out of a dry run, because there may be no cluster to join
      ansible.builtin.meta: end_host
      when: ansible_check_mode and not is_first

    - name: Find out whether keepalived is installed
      ansible.builtin.stat:
        path: /usr/sbin/keepalived
        get_checksum: false
      register: program

    - name: Install keepalived for the floating addresses
      ansible.builtin.package:
        name: keepalived
      when: floating | length > 0 and not program.stat.exists
      register: keepalived # a dry run cannot check the addresses without it

    - name: Find out whether this host has begun its setup
      ansible.builtin.stat:
        path: /etc/muster/host.json
        get_checksum: false
      register: journal

    - name: Create a join token on the first host
      delegate_to: "{{ groups.muster_first[0] }}"
      ansible.builtin.command:
        argv: "{{ ['muster', 'host', 'token'] + (['--password-file', '/dev/stdin'] if muster_password is defined else []) }}"
        stdin: "{{ muster_password | default('') }}"
      when: not is_first and not journal.stat.exists
      register: invitation
      failed_when: false
      no_log: true

    - name: Stop if there is no token
      ansible.builtin.fail:
        msg: "{{ invitation.stderr or invitation.msg }}"
      when: invitation.rc | default(0) != 0

    - name: Run muster host init or join
      vars:
        init: >-
          {{ ['init', '--hosts', '1'] + (['--dry-run'] if ansible_check_mode else [])
             + (['--floating-address', floating | join(',')]
                if floating and not journal.stat.exists and not (ansible_check_mode and keepalived is changed) else [])
             + (['--manager-password-file', '/dev/stdin'] if muster_wui_password is defined else []) }}
        # The first host vouches for its active responses. Without a new token, the command continues with the one that it has.
        join: >-
          {{ ['join'] + (['--token-file', '/dev/stdin'] if 'stdout' in invitation else [])
             + invitation.stdout | default('') | regex_findall('--accept-script \S+') | map('replace', ' ', '=') | list }}
        secret: "{{ muster_wui_password | default('') if is_first else invitation.stdout | default('') | regex_search(token_pattern) }}"
      ansible.builtin.command:
        argv: "{{ ['muster', 'host'] + (init if is_first else join) + options }}"
        stdin: "{{ secret or '' }}"
      check_mode: false
      register: move
      changed_when: move.rc == 0 and (move.stdout | from_json).changed
      failed_when: false
      no_log: true

    # A message of Ansible escapes the quotes of a command in the notes.
    - name: Save the plan and its notes in /var/log/muster-move.log
      ansible.builtin.copy:
        content: "{{ move.stderr }}\n"
        dest: /var/log/muster-move.log
        mode: "0600"
      when: move is changed

    - name: Show the plan and the result
      ansible.builtin.debug:
        msg: "{{ (move.stderr or move.msg).splitlines() + ((move.stdout or '{}') | from_json).indexer_faults | default([]) }}"
      when: move is changed or move.rc != 0 or ansible_check_mode
      failed_when: move.rc != 0

    - name: Add the floating addresses to a host that was set up without them
      ansible.builtin.command:
        argv: >-
          {{ ['muster', 'host', 'floating-address', '--yes', '-o', 'json'] + floating
             + (['--password-file', '/dev/stdin'] if muster_password is defined else []) }}
        stdin: "{{ muster_password | default('') }}"
      when: floating | length > 0 and journal.stat.exists and not (ansible_check_mode and keepalived is changed)
      register: addresses
      changed_when: addresses.rc == 0 and (addresses.stdout | from_json).changed
      failed_when: false
      no_log: true

    - name: Stop if the floating addresses were not added
      ansible.builtin.fail:
        msg: "{{ addresses.stderr or addresses.msg }}"
      when: addresses.rc | default(0) != 0
