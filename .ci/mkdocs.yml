site_name: FedLab Widgets
docs_dir: ../notebooks/docs
site_dir: ../build/site
exclude_docs: assets/*.toml
not_in_nav: |   # the two index pages list them
  /course/
  /gallery/
hooks: [docs_hooks.py]
extra_css: [assets/site.css]

theme:
  name: material
  font: false   # no requests to other hosts
  features: [navigation.sections, navigation.prune, navigation.indexes, navigation.footer, content.code.copy, search.highlight]

validation:
  omitted_files: warn
  unrecognized_links: warn
  anchors: warn

markdown_extensions:
  - admonition
  - attr_list
  - md_in_html
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: {permalink: true, toc_depth: 3}

plugins:
  - search:
      separator: '[\s\-,:;=()\[\]{}"`/]+|\.(?!\d)|&[lg]t;'   # so that from_arrays is found in fl.from_arrays(X, y)
  - mkdocstrings:
      handlers:
        python:
          options:
            docstring_options: {warnings: false, returns_multiple_items: false}   # `Args` sections leave types to the signatures
            docstring_section_style: list
            show_bases: false
            show_root_heading: true
            show_root_full_path: false
            show_source: false
            members_order: source
            filters: ["!^_"]
            heading_level: 2

nav:
  - Home: index.md
  - Start:
      - concepts.md
      - getting-started.md
      - lab.md
      - algorithms.md
  - Tutorials:
      - tutorials/1_tour_of_the_lab.md
      - tutorials/2_your_own_pytorch_model.md
      - tutorials/3_benchmark_a_new_method.md
      - tutorials/4_a_study_in_shards.md
      - tutorials/5_from_the_lab_to_three_sites.md
      - tutorials/6_fairness_audit.md
      - tutorials/7_fine_tune_a_language_model.md
      - tutorials/8_from_photos_to_a_private_model.md
      - tutorials/9_build_a_dashboard.md
  - Course and gallery:
      - The course: course/lessons.md
      - teaching.md
      - The gallery: gallery/index.md
      - gallery/recipes.md
  - Data and models:
      - your-own-data.md
      - datasets.md
      - partitions.md
      - your-own-model.md
      - predict-and-export.md
  - Your method:
      - writing-a-method.md
      - writing-a-part.md
      - coming-from-flower.md
  - Studies:
      - comparing-methods.md
      - leaderboards.md
      - reproducing.md
      - runs.md
      - scaling.md
      - deployment/real-sites.md
  - Topics:
      - fairness.md
      - client-value.md
      - privacy.md
      - robustness.md
      - compression.md
      - personalisation.md
  - Other models:
      - pretrained-models.md
      - language-models.md
      - adapters-and-prompts.md
      - k-means-and-trees.md
      - split-and-vertical.md
      - recommendation.md
      - special-methods.md
  - Reference:
      - reference/glossary.md
      - methods.md
      - reference/parts.md
      - API: [api.md]   # docs_hooks.py adds its pages
      - command-line.md
      - reference/automatic-values.md
      - reference/privacy-details.md
      - results.md
      - reference/measurements.md
      - reference/bibliography.md
      - upgrading.md
      - Data sources: data-sources.md
  - Development:
      - architecture.md
      - contributing.md
