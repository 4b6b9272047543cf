# Shows the plan in each merge request, and applies the reviewed plan of the default branch.
#
# Variables of the project: MUSTER_IMAGE (an image with muster and a shell), API (https://NODE:55000), and as files CA
# and REVIEW_PASSWORD. Give APPLY_PASSWORD, also a file, only to protected branches. The user config-review needs the
# role config-review. The user config-apply also needs the permissions for the changes.

image:
  name: $MUSTER_IMAGE
  entrypoint: [""]

plan:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
      when: never
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" || $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  script:
    # Exit code 2 means changes. Each other one but 0 is an error.
    - muster config diff . --prune --save-plan plan.txt --api "$API" --ca "$CA" --user config-review --password-file "$REVIEW_PASSWORD" || test $? -eq 2
  artifacts:
    paths: [plan.txt]

# A person starts it after reading the plan. It is refused if the cluster or the files have changed since.
apply:
  stage: deploy
  needs: [plan]
  resource_group: muster
  rules:
    - if: $CI_PIPELINE_SOURCE != "schedule" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      when: manual
  script:
    - muster config apply . --prune --plan-file plan.txt --message "$CI_COMMIT_SHA" --api "$API" --ca "$CA" --user config-apply --password-file "$APPLY_PASSWORD"

# Fails after a change that did not come from this repository, and after a rollback.
drift:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  script:
    - muster config diff . --prune --api "$API" --ca "$CA" --user config-review --password-file "$REVIEW_PASSWORD"
