"""Code that only projects and programs of earlier releases need. Nothing here gets new features."""
