---
DOCUMENTATION:
  name: unfit_drbd
  short_description: Name what a kernel has in place of DRBD 8.4 (internal)
  description:
    - Internal to the roles of this collection. Do not use it in your own playbooks.
  author: KISScluster maintainers
