/** The numbers of Kubernetes: quantities such as `100m` and `128Mi`, counts that may be percentages, and seconds. */
import { parseQuantity } from '../../../model/kubernetes/quantity.ts';
import type { TaskCount } from '../../../model/workload/rollout.ts';
import type { Field } from '../field.ts';

/** The quantity in units of 10^-`digits`, rounded up. */
export function readQuantity(field: Field, digits = 0): number {
  const nanos = parseQuantity(field.text())?.nanos ?? -1n;
  if (nanos < 0n)
    throw field.error(`invalid quantity "${field.text()}": write a number such as 2, 500m, 128Mi or 1G`);
  const unit = 10n ** BigInt(9 - digits);
  const value = Number((nanos + unit - 1n) / unit);
  if (!Number.isSafeInteger(value)) throw field.error(`${field.text()} is too large`);
  return value;
}

/** Kubernetes counts whole thousandths of a core. */
export function readNanoCpus(field: Field): number {
  const nanoCpus = readQuantity(field, 3) * 1_000_000;
  if (!Number.isSafeInteger(nanoCpus)) throw field.error(`${field.text()} is too large for a number of CPUs`);
  return nanoCpus;
}

export function readTaskCount(field: Field): TaskCount {
  const percent = /^(\d{1,9})%$/.exec(field.text())?.[1];
  return percent === undefined ? field.integer() : `${Number(percent)}%`;
}

/** A number of seconds, in milliseconds. */
export function readSeconds(field: Field | undefined): number | undefined {
  return field === undefined ? undefined : field.integer(0, 2 ** 31 - 1) * 1_000;
}
