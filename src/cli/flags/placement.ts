/** Placement flags that Docker lacks: preferred constraints and affinities. */
import type { AffinityTerm, Placement } from '../../model/spec.ts';
import { UsageError } from '../command.ts';
import { commaPairs, type FlagReader } from './values.ts';
import { changeRules } from './placement-rules.ts';
import { changedList } from './settings.ts';
import { compact } from '../../base/compact.ts';

const KINDS = ['affinity', 'anti-affinity'] as const;

/** Applies the placement flags of `create` or `update` to `before`. */
export function changePreferences(flags: FlagReader, before: Placement): Placement {
  const { affinities = [], preferredConstraints = [], ...rest } = changeRules(flags, before);
  const constraints = changedList(flags, 'prefer', preferredConstraints);
  const terms = [...withoutRemoved(flags, affinities), ...termsOf(flags, ''), ...termsOf(flags, '-add')];
  return {
    ...rest,
    ...(constraints.length === 0 ? {} : { preferredConstraints: [...new Set(constraints)] }),
    ...(terms.length === 0 ? {} : { affinities: terms }),
  };
}

function termsOf(flags: FlagReader, suffix: '' | '-add'): AffinityTerm[] {
  return KINDS.flatMap((kind) =>
    flags.list(`${kind}${suffix}`).map((text) => parseTerm(`${kind}${suffix}`, kind, text)),
  );
}

function withoutRemoved(flags: FlagReader, terms: readonly AffinityTerm[]): readonly AffinityTerm[] {
  let kept = terms;
  for (const kind of KINDS)
    kept = flags.without(kind, kept, (text) => {
      const removed = termKey(parseTerm(`${kind}-rm`, kind, text));
      return (term) => termKey(term) === removed;
    });
  return kept;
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
