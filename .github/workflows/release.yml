name: release

# A pushed tag vX.Y.Z: check everything, build, and draft a release that a maintainer publishes (docs/releasing.md).
# The release maintainer pins each action to a full commit hash before the repository becomes public.
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run: {shell: bash} # with pipefail

concurrency:
  group: release-${{ github.ref }}
  cancel-in-progress: false

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    outputs:
      repository: ${{ steps.build.outputs.repository }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - name: Compare tag, version and changelog; write the notes
        shell: python
        run: |
          import os, pathlib, re, sys, tomllib

          version = tomllib.loads(pathlib.Path("pyproject.toml").read_text())["project"]["version"]
          if os.environ["GITHUB_REF_NAME"] != f"v{version}":
              sys.exit(f"the tag is {os.environ['GITHUB_REF_NAME']}, the version in pyproject.toml is {version}")
          changelog = pathlib.Path("CHANGELOG.md").read_text(encoding="utf-8")
          found = re.search(rf"^## {re.escape(version)} [^\n]*\n(.*?)(?=^## |\Z)", changelog, re.M | re.S)
          if found is None or not found[1].strip():
              sys.exit(f"CHANGELOG.md has no section for {version}")
          pathlib.Path("notes.md").write_text(found[1], encoding="utf-8")
      - uses: actions/cache@v5
        with:
          path: .cache/real-parts/geth
          key: geth-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('devnet/parts/geth.py') }}
      - run: .ci/run # builds geth with the runner's Go, unless it is cached
      - name: Build the packages, and a chart that names the images of the next job
        id: build
        run: |
          repository="ghcr.io/${GITHUB_REPOSITORY,,}" # registries reject upper case
          echo "repository=$repository" >> "$GITHUB_OUTPUT"
          make build IMAGE_REPOSITORY="$repository"
      - uses: actions/upload-artifact@v6
        with: {name: dist-packages, path: dist, if-no-files-found: error}
      - uses: actions/upload-artifact@v6
        with: {name: notes, path: notes.md, if-no-files-found: error}

  images:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
    strategy:
      matrix:
        include:
          - {target: runtime, suffix: ""}
          - {target: evaluator, suffix: -evaluator}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Version, and the base image by digest
        id: base
        run: |
          image=docker.io/library/python:3.14-slim-bookworm
          digest=$(docker buildx imagetools inspect "$image" --format '{{.Manifest.Digest}}')
          {
            echo "image=$image@$digest"
            echo "version=${GITHUB_REF_NAME#v}"
          } >> "$GITHUB_OUTPUT"
      - uses: docker/build-push-action@v7
        id: build
        with:
          context: .
          file: deploy/docker/Dockerfile
          target: ${{ matrix.target }}
          push: true
          tags: ${{ needs.check.outputs.repository }}${{ matrix.suffix }}:${{ steps.base.outputs.version }}
          build-args: |
            BASE=${{ steps.base.outputs.image }}
            VERSION=${{ steps.base.outputs.version }}
            REVISION=${{ github.sha }}
          provenance: mode=max
          sbom: true
      - name: Record the digest, and save the image that fits a release's 2 GiB
        env:
          IMAGE: ${{ needs.check.outputs.repository }}${{ matrix.suffix }}@${{ steps.build.outputs.digest }}
          TARGET: ${{ matrix.target }}
          VERSION: ${{ steps.base.outputs.version }}
        run: |
          mkdir dist
          echo "$IMAGE" > "dist/$TARGET.digest"
          if [ "$TARGET" = runtime ]; then
            docker run --rm "$IMAGE" zarathustra.cli --version | grep --fixed-strings "$VERSION"
            docker tag "$IMAGE" "zarathustra:$VERSION"
            docker save "zarathustra:$VERSION" | gzip --no-name > "dist/zarathustra-image-$VERSION.tar.gz"
          fi
      - uses: actions/upload-artifact@v6
        with: {name: "dist-${{ matrix.target }}", path: dist, if-no-files-found: error}

  draft:
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write # this job runs none of the repository's code
    steps:
      - uses: actions/download-artifact@v7
        with: {pattern: dist-*, path: dist, merge-multiple: true}
      - uses: actions/download-artifact@v7
        with: {name: notes}
      - name: Write the checksums
        run: |
          cd dist
          cat runtime.digest evaluator.digest > images.txt
          rm runtime.digest evaluator.digest
          sha256sum -- * > SHA256SUMS
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md dist/*
