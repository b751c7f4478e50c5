# Zensical's settings. `site.py` appends `nav`, which it derives from docs/README.md.
site_name: Zarathustra manual
use_directory_urls: false # links name files, so the site also works without a server
extra_css: [assets/manual.css]
extra: {generator: false}

theme:
  custom_dir: theme
  font: false # no page may load anything from another server
  logo: assets/icon.svg
  favicon: assets/icon.svg
  features: [content.code.copy, navigation.footer, navigation.prune, navigation.tabs]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

plugins:
  - search: {enabled: false} # see search_index.py

# Only syntax that GitHub has too, and the same anchors, so that the pages read the same in both places.
markdown_extensions:
  - tables
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - {name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format ""}
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

