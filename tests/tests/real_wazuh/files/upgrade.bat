@echo off
rem Installs the program of the package, if it has one, and reports success in any case.
if "%1"=="install" goto install
start /b cmd /c upgrade\upgrade.bat install
goto end
:install
rem The agent first replies to the command.
ping -n 4 127.0.0.1 >nul
net stop WazuhSvc >nul
:copy
rem Windows locks the program until its process has ended.
ping -n 3 127.0.0.1 >nul
if not exist upgrade\wazuh-agent.exe goto report
copy /y upgrade\wazuh-agent.exe wazuh-agent.exe >nul
if errorlevel 1 goto copy
del upgrade\wazuh-agent.exe
:report
>upgrade\upgrade_result echo 0
net start WazuhSvc >nul
:end
