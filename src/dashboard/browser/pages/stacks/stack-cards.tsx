/** The cards of a stack's page: its quotas and its other objects. */
import type { JSX } from 'preact';
import { counted } from '../../../../base/counted.ts';
import { matchesPattern } from '../../../../model/access/caller.ts';
import { amountText, quotaResources } from '../../../../model/access/quota.ts';
import type { StackView } from '../../../../model/stack/api.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { useMay } from '../../api/session.ts';
import { href, useAt } from '../../app/location.ts';
import { bytesText } from '../../ui/format.ts';
import { Card, type Fact, Facts } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Notice } from '../../ui/states.tsx';
import { Meter } from '../../ui/status.tsx';

const RESOURCE_TITLES = { tasks: 'Tasks', nanoCpus: 'CPUs', memoryBytes: 'Memory' } as const;

/** Renders nothing without a quota, or in the past. `version` changes with what the stack uses. */
export function QuotaCards({
  stack,
  version,
}: {
  readonly stack: string;
  readonly version: unknown;
}): JSX.Element {
  const { data = [] } = useQuery('quota.list', useAt().at === undefined ? {} : null, [
    version,
    useTopic('cluster'),
    useTopic('stack'),
  ]);
  return (
    <>
      {data
        .filter(({ id }) => matchesPattern(id, stack))
        .map(({ id, limits, used, servicesWithoutLimits }) => {
          const facts = quotaResources.map((resource): Fact => {
            const [title, limit] = [RESOURCE_TITLES[resource], limits[resource]];
            const text = (amount: number): string =>
              resource === 'memoryBytes' ? bytesText(amount) : amountText(resource, amount);
            return [
              title,
              limit !== undefined && (
                <span class="row">
                  <Meter label={`${title} in use`} fraction={used[resource] / limit} />
                  <span class="soft">
                    {text(used[resource])} of {text(limit)}
                  </span>
                </span>
              ),
            ];
          });
          const uncounted =
            servicesWithoutLimits > 0 && `${counted(servicesWithoutLimits, 'service')} without limits`;
          return (
            <Card key={id} title={id === stack ? 'Quota' : `Quota shared by ${id}`}>
              <Facts facts={[...facts, ['Not counted', uncounted]]} />
            </Card>
          );
        })}
    </>
  );
}

export function ObjectsCard({ view }: { readonly view: StackView }): JSX.Element | null {
  const maySeeSecrets = useMay('secret.inspect');
  const links = (kind: 'network' | 'config' | 'secret'): JSX.Element | false =>
    view.objects[`${kind}s`].length > 0 && (
      <span class="stack-objects">
        {view.objects[`${kind}s`].map((name) =>
          kind === 'secret' && !maySeeSecrets ? <span>{name}</span> : <Link kind={kind} name={name} />,
        )}
      </span>
    );
  const facts: Fact[] = [
    ['Package', view.package !== undefined && `${view.package.name} ${view.package.version}`],
    ['Networks', links('network')],
    ['Configs', links('config')],
    ['Secrets', links('secret')],
  ];
  if (facts.every(([, value]) => value === false)) return null;
  return (
    <Card title="Objects">
      <Facts facts={facts} />
    </Card>
  );
}

/** What is wrong with the stack as a whole. */
export function StackNotices({ view }: { readonly view: StackView }): JSX.Element {
  const { id, atomic, drifted, revision } = view;
  const hasFailed = atomic?.state === 'rolled-back' || atomic?.state === 'rollback-failed';
  return (
    <>
      {atomic?.state === 'watching' && (
        <Notice severity="notice" title={`Revision ${atomic.revision} is being deployed`}>
          It is rolled back if a service fails.{' '}
          <a href={href(['rollout', id], { revision: atomic.revision })}>Follow it</a>
        </Notice>
      )}
      {hasFailed && revision <= atomic.revision + 1 && (
        <Notice
          severity={atomic.state === 'rolled-back' ? 'troubled' : 'broken'}
          title={`Revision ${atomic.revision} failed, and ${atomic.state === 'rolled-back' ? 'was' : 'could not be'} rolled back`}
        >
          <span class="lines">{atomic.message}</span>
        </Notice>
      )}
      {drifted.length > 0 && (
        <Notice severity="notice" title={`Changed since revision ${revision}`}>
          {drifted.join(', ')}
        </Notice>
      )}
    </>
  );
}
