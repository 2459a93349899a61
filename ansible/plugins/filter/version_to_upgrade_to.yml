---
DOCUMENTATION:
  name: version_to_upgrade_to
  short_description: Choose the version to upgrade to (internal)
  description:
    - Internal to the roles of this collection. Do not use it in your own playbooks.
  author: KISScluster maintainers
