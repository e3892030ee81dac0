/** Placement flags that Docker lacks: strategy, preferred constraints and affinities. */
import type { AffinityTerm, Placement, TaskSpec } from '../../model/spec.ts';
import { compact } from '../../stacks/compose/yaml/reader.ts';
import type { SwarmdCommand } from '../command.ts';
import { UsageError } from '../command.ts';
import { commaPairs, type FlagReader } from './values.ts';
import { changeRules, ruleLists } from './placement-rules.ts';

/** Adds the flags that `service create` and `service update` share. */
export function addPlacementFlags(command: SwarmdCommand): void {
  command
    .value(
      '--placement-strategy <name>',
      "placement strategy: spread, binpack, least-used (default: the cluster's)",
    )
    .value(
      '--volume-affinity <mode>',
      "wait for the node that has a task's volume: preferred (5 minutes) or required (indefinitely)",
    )
    .value('--when-cut-off <action>', 'keep or stop the tasks on a node that cannot reach any manager');
}

/** Repeatable flags, named as on `create`; `update` appends `-add` and `-rm`. */
export const placementLists: readonly (readonly [name: string, value: string, text: string])[] = [
  ['prefer', 'expression', 'preferred constraint: nodes that meet it are used first'],
  ['affinity', 'term', 'run near tasks of service=NAME or label=KEY[=VALUE][,topology=KEY][,required=false]'],
  ['anti-affinity', 'term', 'avoid such tasks; same syntax as --affinity'],
  ...ruleLists,
];

/** Applies the placement flags of `create` or `update` to `before`. */
export function changePreferences(flags: FlagReader, before: Placement): Placement {
  const { affinities = [], preferredConstraints = [], ...rest } = changeRules(flags, before);
  const removed = new Set(flags.list('prefer-rm'));
  const constraints = [
    ...preferredConstraints.filter((text) => !removed.has(text)),
    ...flags.list('prefer'),
    ...flags.list('prefer-add'),
  ];
  const terms = [...withoutRemoved(flags, affinities), ...termsOf(flags, ''), ...termsOf(flags, '-add')];
  return {
    ...rest,
    ...compact({ strategy: flags.oneOf('placement-strategy', ['spread', 'binpack', 'least-used']) }),
    ...compact({ volumeAffinity: flags.oneOf('volume-affinity', ['preferred', 'required']) }),
    ...(constraints.length === 0 ? {} : { preferredConstraints: [...new Set(constraints)] }),
    ...(terms.length === 0 ? {} : { affinities: terms }),
  };
}

/** Reads `--when-cut-off`: what a node that is partitioned from all managers does with the tasks. */
export function whenCutOffOf(flags: FlagReader): Pick<TaskSpec, 'whenCutOff'> {
  return compact({ whenCutOff: flags.oneOf('when-cut-off', ['keep', 'stop']) });
}

function termsOf(flags: FlagReader, suffix: '' | '-add' | '-rm'): AffinityTerm[] {
  return (['affinity', 'anti-affinity'] as const).flatMap((kind) =>
    flags.list(`${kind}${suffix}`).map((text) => parseTerm(`${kind}${suffix}`, kind, text)),
  );
}

function withoutRemoved(flags: FlagReader, terms: readonly AffinityTerm[]): readonly AffinityTerm[] {
  const removed = termsOf(flags, '-rm').map(termKey);
  return terms.filter((term) => !removed.includes(termKey(term)));
}

/** Identifies a term for removal, regardless of `required`. */
function termKey({ kind, service = '', label = '', topology = '' }: AffinityTerm): string {
  return JSON.stringify([kind, service, label, topology]);
}

function parseTerm(flag: string, kind: AffinityTerm['kind'], text: string): AffinityTerm {
  const pairs = commaPairs(flag, text);
  const required = pairs.get('required') ?? 'true';
  const isKnown = [...pairs.keys()].every((key) =>
    ['service', 'label', 'topology', 'required'].includes(key),
  );
  if (!isKnown || pairs.has('service') === pairs.has('label') || !['true', 'false'].includes(required)) {
    throw new UsageError(
      `--${flag}: "${text}" is not service=NAME or label=KEY[=VALUE], with topology=KEY and required=true|false`,
    );
  }
  return {
    kind,
    ...compact({ service: pairs.get('service'), label: pairs.get('label'), topology: pairs.get('topology') }),
    required: required === 'true',
  };
}
