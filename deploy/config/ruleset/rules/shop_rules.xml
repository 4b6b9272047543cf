<group name="shop,">
  <rule id="100200" level="5">
    <decoded_as>shop</decoded_as>
    <match>login failed</match>
    <description>Failed login at the shop.</description>
  </rule>
</group>
