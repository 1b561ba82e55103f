site_name: Waybill
docs_dir: ../../../docs
site_dir: ../../../build/site/html
# MkDocs does not rewrite the paths of <img> tags, so each page must stay in its folder.
use_directory_urls: false
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
hooks: [hooks.py]
extra_css: [site.css]
theme:
  name: material
  custom_dir: theme
  font: false # The site loads nothing from other servers.
  features: [navigation.tabs, navigation.footer, search.highlight, content.code.copy]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default }
    - { media: "(prefers-color-scheme: dark)", scheme: slate }
plugins:
  - search:
      separator: '[\s\-,:=?&/()"]+' # So an option is found within a URL too.
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tasklist: { custom_checkbox: true }
  - toc: { permalink: true }
