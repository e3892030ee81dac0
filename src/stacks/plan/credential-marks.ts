/** Notices that a password has changed, after the services that had it are gone (ADR 174). */
import { markOf } from '../../base/mark.ts';
import { containersOf } from '../../model/pod.ts';
import type { ContainerSpec, SecretSpec, ServiceSpec } from '../../model/spec.ts';
import { holdsCredential, isCredentialName } from './fields.ts';
import { splitVersion } from './file-versions.ts';

/** `--NAME VALUE`, `--NAME=VALUE` and `NAME=VALUE`. A value may have further settings. */
const SETTING = /(?<![\w.-])(?:(--[\w.-]{1,64})(?:=| (?!-))|([\w.-]{1,64})=)(?=(\S{0,256}))/g;

/** Whether a variable, as `NAME=VALUE`, looks like a password. */
export function isCredentialEntry(entry: string): boolean {
  const name = variableName(entry);
  return isCredentialName(name) || holdsCredential(entry.slice(name.length + 1));
}

export function variableName(entry: string): string {
  return entry.split('=', 1)[0] ?? '';
}

export function commandText({ command, args }: ContainerSpec): string {
  return [...(command ?? []), ...(args ?? [])].join(' ');
}

/** `--requirepass=VALUE` for `--requirepass VALUE`, and likewise for each other setting of a command. */
export function commandEntries(container: ContainerSpec): string[] {
  const text = commandText(container);
  const settings = text.matchAll(SETTING).map(([, flag, name, value]) => `${flag ?? name}=${value}`);
  return [...settings.filter((one) => isCredentialName(variableName(one)))];
}

/**
 * `NAME=MARK` for each variable, and each setting of a command, that looks like a password.
 * So too for each of `secrets` that the services use. Only deployers can read the marks.
 */
export function credentialMarks(
  services: readonly ServiceSpec[],
  secrets: readonly SecretSpec[] = [],
): string[] {
  const containers = services.flatMap(({ task }) => containersOf(task));
  const used = new Set(containers.flatMap((one) => one.secrets.map(({ name }) => name)));
  const entries = [
    ...containers.flatMap((one) => [...one.env.filter(isCredentialEntry), ...commandEntries(one)]),
    ...secrets.flatMap(({ name, data }) => (used.has(name) ? `${splitVersion(name).stem}=${data}` : [])),
  ];
  return [...new Set(entries)].map((entry) => `${variableName(entry)}=${markOf(entry)}`);
}

/** The marked variables and secrets to which the services give another value. */
export function changedSince(
  marks: readonly string[],
  services: readonly ServiceSpec[],
  secrets: readonly SecretSpec[] = [],
): string[] {
  const others = credentialMarks(services, secrets).filter((mark) => !marks.includes(mark));
  return [...new Set(others.map(variableName)).intersection(new Set(marks.map(variableName)))];
}

/** The settings such as `--requirepass` to which the command of a deployed service would give another value. */
export function changedInCommands(
  deployed: readonly ServiceSpec[],
  planned: readonly ServiceSpec[],
): string[] {
  const entriesOf = (spec?: ServiceSpec): string[] =>
    spec ? containersOf(spec.task).flatMap(commandEntries) : [];
  return planned.flatMap((spec) => {
    const before = entriesOf(deployed.find(({ name }) => name === spec.name));
    const others = entriesOf(spec).filter((entry) => !before.includes(entry));
    return others.map(variableName).filter((name) => before.map(variableName).includes(name));
  });
}
