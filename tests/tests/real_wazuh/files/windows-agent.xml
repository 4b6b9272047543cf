<!-- ossec.conf of a Windows agent. It scans nothing. -->
<ossec_config>
  <client>
    <server><address>{server}</address></server>
    <notify_time>5</notify_time>
    <enrollment><enabled>no</enabled></enrollment>
  </client>
  <localfile>
    <log_format>syslog</log_format>
    <location>active-response\active-responses.log</location>
  </localfile>
  <active-response><disabled>no</disabled><ca_store>wpk_root.pem</ca_store></active-response>
  <rootcheck><disabled>yes</disabled></rootcheck>
  <syscheck><disabled>yes</disabled></syscheck>
  <sca><enabled>no</enabled></sca>
</ossec_config>
