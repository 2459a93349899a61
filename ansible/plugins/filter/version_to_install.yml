---
DOCUMENTATION:
  name: version_to_install
  short_description: Choose the version to install (internal)
  description:
    - Internal to the roles of this collection. Do not use it in your own playbooks.
  author: KISScluster maintainers
