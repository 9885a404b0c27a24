# SPDX-License-Identifier: Apache-2.0
"""Renders the manifests in docker/kubernetes, and reads them as Kubernetes does."""

import os
import re
import shutil
import subprocess
import unittest
from pathlib import Path

import yaml

from lib import ROOT

MANIFESTS = ROOT / "docker/kubernetes"
PAGE = (ROOT / "docs/operate/kubernetes.md").read_text()
# The page's examples of kustomization.yaml: two whole files, and two additions.
ON_S3, ON_VOLUME, ONE_MACHINE, FOUR_NODES = re.findall(r"```yaml\n(.*?)```", PAGE, re.DOTALL)

PINNED = ROOT / "build/kustomize/bin/kustomize"
KUSTOMIZE = (PINNED, "build") if PINNED.exists() else shutil.which("kubectl") and ("kubectl", "kustomize")
needs_kustomize = unittest.skipUnless(KUSTOMIZE, "needs kustomize or kubectl")


def render(directory):
    done = subprocess.run([*KUSTOMIZE, directory], capture_output=True, text=True)
    # Kustomize warns about deprecated fields on stderr.
    if done.returncode != 0 or done.stderr:
        raise AssertionError(done.stderr)
    return done.stdout


def render_overlay(directory, text):
    """Renders a kustomization.yaml of the page in `directory`."""
    Path(directory).mkdir(exist_ok=True)
    text = text.replace("../millrace/docker/kubernetes", os.path.relpath(MANIFESTS, os.path.realpath(directory)))
    Path(directory, "kustomization.yaml").write_text(text)
    return render(directory)


def objects_in(text):
    """Returns the objects by (kind, name)."""
    return {(each["kind"], each["metadata"]["name"]): each for each in yaml.safe_load_all(text)}


def selects(labels, pod_labels):
    return labels.items() <= pod_labels.items()


def expand(text, environment):
    return re.sub(r"\$\((\w+)\)", lambda reference: environment[reference[1]], text)


def environment_of(objects, set_name, ordinal, zone=""):
    """The variables of a StatefulSet's pod. A Secret in `objects` has its values in `data`, without base64."""
    stateful_set = objects["StatefulSet", set_name]
    (container,) = stateful_set["spec"]["template"]["spec"]["containers"]
    fields = {
        "metadata.name": f"{set_name}-{ordinal}",
        "metadata.namespace": stateful_set["metadata"]["namespace"],
        "metadata.labels['apps.kubernetes.io/pod-index']": str(ordinal),
        "metadata.labels['topology.kubernetes.io/zone']": zone,
    }

    def data_of(kind, reference):
        is_absent = reference.get("optional") and (kind, reference["name"]) not in objects
        return {} if is_absent else objects[kind, reference["name"]]["data"]

    environment = {}
    for source in container.get("envFrom", []):
        ((kind, reference),) = source.items()
        environment |= data_of({"configMapRef": "ConfigMap", "secretRef": "Secret"}[kind], reference)
    for variable in container["env"]:
        source = variable.get("valueFrom", {})
        if "fieldRef" in source:
            environment[variable["name"]] = fields[source["fieldRef"]["fieldPath"]]
        elif not source:
            environment[variable["name"]] = expand(variable["value"], environment)
        elif data := data_of("ConfigMap", source["configMapKeyRef"]):
            environment[variable["name"]] = data[source["configMapKeyRef"]["key"]]
    return environment
