<!-- ossec.conf of an agent. It reads only its folder probe/. Scans are frequent, so that a new host gets results soon. -->
<ossec_config>
  <client>
{servers}
    <notify_time>5</notify_time>
    <time-reconnect>15</time-reconnect>
    <!-- A restart after a push would repeat the first scans, and hide their loss. -->
    <auto_restart>no</auto_restart>
    <enrollment><enabled>no</enabled></enrollment>
  </client>
  <!-- Without the buffer, the agent itself drops no event. -->
  <client_buffer><disabled>yes</disabled></client_buffer>
  <labels>
    <label key="team">team of {name}</label>
  </labels>

  <localfile>
    <log_format>syslog</log_format>
    <location>{home}/probe/lines.log</location>
    <only-future-events>no</only-future-events>
  </localfile>
  <active-response><disabled>no</disabled><ca_store>etc/wpk_root.pem</ca_store></active-response>
  <rootcheck><disabled>yes</disabled></rootcheck>
  <syscheck>
    <disabled>no</disabled>
    <directories>{home}/probe/watched</directories>
    <synchronization>
      <enabled>yes</enabled>
      <interval>20s</interval>
      <response_timeout>5</response_timeout>
    </synchronization>
  </syscheck>
  <sca>
    <enabled>yes</enabled>
    <scan_on_start>yes</scan_on_start>
    <interval>30s</interval>
    <policies>
      <policy>{home}/probe/policy.yml</policy>
    </policies>
  </sca>
  <wodle name="syscollector">
    <disabled>no</disabled>
    <interval>20s</interval>
    <scan_on_start>yes</scan_on_start>
    <os>yes</os>
    <network>yes</network>
    <hardware>no</hardware>
    <packages>no</packages>
    <ports>no</ports>
    <processes>no</processes>
    <users>no</users>
    <groups>no</groups>
    <services>no</services>
    <browser_extensions>no</browser_extensions>
  </wodle>
</ossec_config>
