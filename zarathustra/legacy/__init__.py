"""Code that only the projects and contracts of earlier releases need. Nothing here gets new features."""
