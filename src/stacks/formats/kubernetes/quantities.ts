/** The numbers of Kubernetes: quantities such as `100m` and `128Mi`, counts that may be percentages, and seconds. */
import type { TaskCount } from '../../../model/workload/rollout.ts';
import type { Field } from '../field.ts';

const DECIMAL: Readonly<Record<string, number>> = {
  n: -9,
  u: -6,
  m: -3,
  k: 3,
  M: 6,
  G: 9,
  T: 12,
  P: 15,
  E: 18,
};
const QUANTITY = /^\+?(\d+\.?\d*|\.\d+)(?:([KMGTPE])i|[eE]([-+]?\d{1,3})|([numkMGTPE]))?$/;

/** The quantity in units of 10^-`digits`, rounded up. The exponent is applied in decimal, so that `0.07` is exact. */
export function readQuantity(field: Field, digits = 0): number {
  const [, number, binary, exponent, suffix = ''] = QUANTITY.exec(field.text().trim()) ?? [];
  if (number === undefined)
    throw field.error(`invalid quantity "${field.text()}": write a number such as 2, 500m, 128Mi or 1G`);
  const power = digits + Number(exponent ?? DECIMAL[suffix] ?? 0);
  const factor = binary === undefined ? 1 : 1024 ** ('KMGTPE'.indexOf(binary) + 1);
  const value = Math.ceil(Number(`${number}e${power}`) * factor);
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
