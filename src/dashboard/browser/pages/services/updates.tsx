/** The updates in progress, with how far each has come. */
import type { JSX } from 'preact';
import type { ServiceSummary } from '../../../../model/summary/api.ts';
import { useTasks } from '../../app/cluster.ts';
import { href } from '../../app/location.ts';
import { useMayChange } from '../../ui/dialog.tsx';
import { Card } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Badge } from '../../ui/status.tsx';
import { RolloutBar } from './rollout-bar.tsx';
import { isRollingOut, shownSeverity, worstFirst } from '../../../../presentation/service-state.ts';

/** Each update that is shown opens a stream. */
const SHOWN_MAX = 4;

/** Renders nothing if none of the services is being updated. */
export function Updates({ services }: { readonly services: readonly ServiceSummary[] }): JSX.Element | null {
  const updating = services.filter(isRollingOut).toSorted(worstFirst);
  if (updating.length === 0) return null;
  const all = <a href={href(['services'], { health: 'updating' })}>All updates</a>;
  return (
    <Card title="Updates in progress" actions={updating.length > SHOWN_MAX ? all : undefined} flush>
      <ul class="card-list" aria-label="Updates in progress">
        {updating.slice(0, SHOWN_MAX).map((service) => (
          <Update key={service.id} service={service} />
        ))}
      </ul>
    </Card>
  );
}

function Update({ service }: { readonly service: ServiceSummary }): JSX.Element {
  const { id, name, state, work, reason } = service;
  const tasks = useTasks({ service: id });
  const isPromotable = useMayChange('service.promote') && reason === 'AwaitingPromotion';
  return (
    <li class="service-update">
      <div>
        <div class="row">
          <Link kind="service" id={id} name={name} />
          <Badge severity={shownSeverity(service)}>{state}</Badge>
        </div>
        <code class="soft lines">{work}</code>
      </div>
      <RolloutBar name={name} tasks={tasks.data} desired={service.desired} />
      <a class="button" href={href(['service', id], isPromotable ? { action: 'promote' } : {})}>
        {isPromotable ? 'Promote' : 'Follow'}
      </a>
    </li>
  );
}
