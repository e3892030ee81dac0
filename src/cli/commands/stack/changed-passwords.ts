/**
 * Finds the passwords that a project's files would change, wherever they put them (ADR 174). It loads the files once
 * more, with a placeholder for each such variable, and compares those places with what is deployed.
 */
import { containersOf } from '../../../model/pod.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { commandMark } from '../../../model/volumes/data-use.ts';
import type { FormerOrigin } from '../../../model/stack/objects.ts';
import type { Project } from '../../../projects/find.ts';
import type { Lookup } from '../../../stacks/compose/substitute.ts';
import { changedInCommands, commandText, credentialMarks } from '../../../stacks/plan/credential-marks.ts';
import { isCredentialName, splitVariable } from '../../../stacks/plan/fields.ts';
import { planIfLoadable } from '../project/declared.ts';

const PLACEHOLDER = /swarmd-password-of-(\w+)-ends/;
const COMMAND = 'command';

/** What the stack has. */
export interface Earlier {
  readonly services: readonly ServiceSpec[];
  readonly former?: FormerOrigin | undefined;
  /** The variables that its shell had set. */
  readonly shell?: readonly string[] | undefined;
}

/** The texts of a service that may have a password, by their place. */
function textsOf({ task, labels }: ServiceSpec): Map<string, string> {
  const containers = containersOf(task);
  const pairs = (kind: string, entries: readonly (readonly [string, string | null])[]): [string, string][] =>
    entries.map(([name, value]) => [`${kind} ${name}`, value ?? '']);
  return new Map([
    [COMMAND, containers.map(commandText).join('\n')],
    ...containers.flatMap(({ env }) => pairs('env', env.map(splitVariable))),
    ...pairs('label', Object.entries({ ...task.container.labels, ...labels })),
  ]);
}

/** The names of those variables, and of flags such as `--requirepass`. `planned` are services of the project. */
export async function changedPasswords(
  { input, files }: Project,
  planned: readonly ServiceSpec[],
  earlier: Earlier,
): Promise<string[]> {
  const environment: Lookup = (name) =>
    isCredentialName(name) ? `swarmd-password-of-${name}-ends` : input.environment(name);
  const probe = await planIfLoadable({ input: { ...input, environment }, files });
  return planned.flatMap((spec) => {
    const probed = probe?.services.find(({ name }) => name === spec.name);
    const deployed = earlier.services.find(({ name }) => name === spec.name);
    const [before, now] = [deployed && textsOf(deployed), textsOf(spec)];
    const names = [...(probed ? textsOf(probed) : [])].flatMap(([place, template]) => {
      const { 0: pieces = [], 1: variables = [] } = Object.groupBy(
        template.split(PLACEHOLDER),
        (_, at) => at % 2,
      );
      if (before === undefined) return hasChangedSince(earlier.former, spec, place) ? variables : [];
      const text = before.get(place);
      if (text === undefined || text === now.get(place)) return [];
      if (pieces.every((piece) => text.includes(piece))) return variables;
      // Something else has changed in this text, and perhaps the password too.
      return variables.filter((name) => {
        const value = input.environment(name);
        return value === undefined ? earlier.shell?.includes(name) : !text.includes(value);
      });
    });
    return names.length > 0 ? names : changedInCommands(earlier.services, [spec]);
  });
}

/** Of a removed service, only hashes are left. */
function hasChangedSince(former: FormerOrigin | undefined, spec: ServiceSpec, place: string): boolean {
  const program = former?.services.find(({ service }) => service === spec.name);
  if (former === undefined || program === undefined) return false;
  if (place === COMMAND) return program.command !== commandMark(spec);
  const isOfPlace = (mark: string): boolean => `env ${mark}`.startsWith(`${place}=`);
  const marks = former.credentials.filter(isOfPlace);
  return marks.length > 0 && !credentialMarks([spec]).some((mark) => marks.includes(mark));
}
