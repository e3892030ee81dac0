/** Networks and volumes get their labels when they are created, and a deployment cannot change them. */
import { deepEqual } from '../../base/deep-equal.ts';
import type { Labels } from '../../model/meta.ts';
import type { Service } from '../../model/objects.ts';
import { allMounts } from '../../model/pod.ts';
import type { Mount, ServiceSpec } from '../../model/spec.ts';
import { isTemplate } from '../../model/task-template.ts';
import { mapMounts } from '../../model/volumes/directories.ts';
import { isNamedVolume } from '../../model/volumes/mounts.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import { normalForm } from './equivalent.ts';

/** The labels that swarmd and Docker's tools set, and no file. */
const OWN_LABEL = /^(?:swarmd|com\.docker)\./;

function changedKeys(stored: Labels = {}, wanted: Labels = {}): string[] {
  const [was, is] = [stored, wanted].map((labels) => new Map(Object.entries(labels)));
  return Object.keys({ ...stored, ...wanted }).filter((key) => was?.get(key) !== is?.get(key));
}

/** The warning if the files state other labels than the object has; otherwise nothing. */
export function labelWarnings(object: string, stored?: Labels, wanted?: Labels): string[] {
  const keys = changedKeys(stored, wanted).filter((key) => !OWN_LABEL.test(key));
  if (keys.length === 0) return [];
  return [
    `${object} keeps the labels that it was created with, which differ from the file's in ${keys.sort().join(', ')}; only a new one gets the file's labels`,
  ];
}

/** The mount of `stored` that leads to the same volume. A template names further volumes as the service grows. */
function storedMount(stored: ServiceSpec, mount: Mount): Mount | undefined {
  if (!isNamedVolume(mount) || isTemplate(mount.source ?? '')) return undefined;
  return allMounts(stored.task).find((one) => isNamedVolume(one) && one.source === mount.source);
}

export function volumeLabelWarnings(wanted: readonly ServiceSpec[], existing: readonly Service[]): string[] {
  const deployed = new Map(existing.filter((one) => !one.pendingDelete).map(({ spec }) => [spec.name, spec]));
  const warnings = wanted.flatMap(({ name, task }) => {
    const stored = deployed.get(name);
    return allMounts(task).flatMap((mount) => {
      const was = stored && storedMount(stored, mount);
      return was ? labelWarnings(`volume ${mount.source}`, was.volume?.labels, mount.volume?.labels) : [];
    });
  });
  return [...new Set(warnings)];
}

/** `spec` with the stored labels of its volumes, if nothing else would replace its tasks. */
export function keepVolumeLabels(spec: ServiceSpec, stored: ServiceSpec): ServiceSpec {
  if (!traitsOf(spec).outlastsVolumeLabels) return spec;
  let isChanged = false;
  const task = mapMounts(spec.task, (mount) => {
    const labels = storedMount(stored, mount)?.volume?.labels;
    const keys = labels === undefined ? [] : changedKeys(labels, mount.volume?.labels);
    if (labels === undefined || keys.length === 0 || keys.some((key) => OWN_LABEL.test(key))) return mount;
    isChanged = true;
    return { ...mount, volume: { ...mount.volume, labels } };
  });
  const programOf = (one: ServiceSpec): unknown => ({ ...normalForm(one).task, placement: null });
  const kept = { ...spec, task };
  return isChanged && deepEqual(programOf(kept), programOf(stored)) ? kept : spec;
}
