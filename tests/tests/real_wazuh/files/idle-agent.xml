<!-- ossec.conf of an agent that scans nothing, and reads one log. -->
<ossec_config>
  <client>
    {client}
    <auto_restart>no</auto_restart>
    <enrollment><enabled>no</enabled></enrollment>
  </client>
  <localfile>
    <log_format>syslog</log_format>
    <location>{home}/probe/lines.log</location>
  </localfile>
  <rootcheck><disabled>yes</disabled></rootcheck>
  <syscheck><disabled>yes</disabled></syscheck>
  <sca><enabled>no</enabled></sca>
  <wodle name="syscollector"><disabled>yes</disabled></wodle>
</ossec_config>
