//! Tables that are the same in both topics.

use super::{Table, table};

pub(super) const USERS: Table = table! {
    scan_time, user_name, user_full_name, user_home, user_id: OptionalI64, user_uid_signed: OptionalI64, user_uuid,
    user_groups, user_group_id: OptionalI64, user_group_id_signed: OptionalI64, user_created: OptionalF64, user_roles,
    user_shell, user_type, user_is_hidden: OptionalI32, user_is_remote: OptionalI32, user_last_login: OptionalI64,
    user_auth_failed_count: OptionalI64, user_auth_failed_timestamp: OptionalF64,
    user_password_expiration_date: OptionalI32, user_password_hash_algorithm,
    user_password_inactive_days: OptionalI32, user_password_last_change: OptionalF64,
    user_password_max_days_between_changes: OptionalI32, user_password_min_days_between_changes: OptionalI32,
    user_password_status, user_password_warning_days_before_expiration: OptionalI32, process_pid: OptionalI64,
    host_ip, login_status: OptionalI32, login_tty, login_type, checksum
};

pub(super) const GROUPS: Table = table! {
    scan_time, group_id: OptionalI64, group_name, group_description, group_id_signed: OptionalI64, group_uuid,
    group_is_hidden: OptionalI32, group_users, checksum
};

pub(super) const BROWSER_EXTENSIONS: Table = table! {
    scan_time, browser_name, user_id, package_name, package_id, package_version, package_description, package_vendor,
    package_build_version, package_path, browser_profile_name, browser_profile_path, package_reference,
    package_permissions, package_type, package_enabled: OptionalI32, package_visible: OptionalI32,
    package_autoupdate: OptionalI32, package_persistent: OptionalI32, package_from_webstore: OptionalI32,
    browser_profile_referenced: OptionalI32, package_installed, file_hash_sha256, checksum, item_id
};

pub(super) const SERVICES: Table = table! {
    scan_time, service_id, service_name, service_description, service_type, service_state, service_sub_state,
    service_enabled, service_start_type, service_restart, service_frequency: OptionalI64,
    service_starts_on_mount: OptionalI32, service_starts_on_path_modified, service_starts_on_not_empty_directory,
    service_inetd_compatibility: OptionalI32, process_pid: OptionalI64, process_executable, process_args,
    process_user_name, process_group_name, process_working_directory, process_root_directory, file_path,
    service_address, log_file_path, error_log_file_path, service_exit_code: OptionalI32,
    service_win32_exit_code: OptionalI32, service_following, service_object_path,
    service_target_ephemeral_id: OptionalI64, service_target_type, service_target_address, checksum, item_id
};
