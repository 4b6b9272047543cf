<decoder name="shop">
  <program_name>^shop$</program_name>
  <regex>^login failed for (\S+) from (\S+)$</regex>
  <order>user, srcip</order>
</decoder>
