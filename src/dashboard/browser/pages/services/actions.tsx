/** The actions on a service. The open dialog is part of the address, so that a finding can link to it. */
import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { ServiceView } from '../../../../model/api.ts';
import { keepScaledReplicas } from '../../../../model/autoscale.ts';
import { STACK_LABEL } from '../../../../model/meta.ts';
import type { StackView } from '../../../../model/stack/api.ts';
import { defaultAmong } from '../../../../model/volumes/policy.ts';
import { keepRetention } from '../../../../model/volumes/retention.ts';
import { shownServiceFields } from '../../../../stacks/plan/password-fields.ts';
import { usePlan } from '../../api/actions.ts';
import { useQuery } from '../../api/query.ts';
import { href, useParameter } from '../../app/location.ts';
import { ActionDialog, useMayChange } from '../../ui/dialog.tsx';
import { Field } from '../../ui/form.tsx';
import { Loaded, Notice } from '../../ui/states.tsx';
import { toast } from '../../ui/toast.tsx';
import { ChangeList } from '../deploy/diff.tsx';
import { commandOf, type Offer, offersOf, parseCount } from './offers.ts';

export function ServiceActions({ service }: { readonly service: ServiceView }): JSX.Element | null {
  const [open, setOpen] = useParameter('action');
  // The dialog stays if its action is no longer offered, to say why.
  const chosen = useRef<Offer | undefined>(undefined);
  // All of these need the same role.
  if (!useMayChange('service.update')) return null;
  const offers = offersOf(service);
  if (chosen.current?.kind !== open) chosen.current = offers.find(({ kind }) => kind === open);
  return (
    <>
      {offers.map(({ kind, label }) => (
        <button
          key={kind}
          type="button"
          class={kind === 'promote' ? 'button primary' : 'button'}
          onClick={() => setOpen(kind)}
        >
          {label}
        </button>
      ))}
      {chosen.current !== undefined && (
        <ServiceDialog key={open} service={service} offer={chosen.current} onClose={() => setOpen('')} />
      )}
    </>
  );
}

interface ServiceDialogProps {
  readonly service: ServiceView;
  readonly offer: Offer;
  readonly onClose: () => void;
}

function ServiceDialog({ service, offer, onClose }: ServiceDialogProps): JSX.Element {
  const { kind, label, done } = offer;
  const { id, spec, specVersion } = service;
  const [text, setText] = useState(spec.mode.kind === 'replicated' ? String(spec.mode.replicas) : '');
  const [isApplying, setApplying] = useState(false);
  const [attempt, setAttempt] = useState(0);
  const isRemoved = useRef(false);
  const count = parseCount(text);
  const action = kind !== 'scale' ? { kind, id } : count === null ? null : { kind, id, count };
  const plan = usePlan(action, attempt);
  const isOutdated = !isApplying && specVersion > (plan.data?.action.specVersion ?? specVersion);
  const apply = async (): Promise<void> => {
    setApplying(true);
    const warnings = await plan.apply?.().catch((error: unknown) => {
      setApplying(false);
      throw error;
    });
    toast(`${done} ${spec.name}`, warnings);
    isRemoved.current = kind === 'remove';
  };
  return (
    <ActionDialog
      title={plan.data?.title ?? `${label} ${spec.name}`}
      confirm={plan.data?.confirm ?? label}
      command={commandOf(spec.name, plan.data?.action ?? action ?? { kind, id })}
      isDestructive={kind === 'remove' || (kind === 'scale' && count === 0)}
      apply={plan.apply === null || isOutdated ? null : apply}
      onClose={() => (isRemoved.current ? location.replace(href(['services'])) : onClose())}
    >
      {kind === 'scale' && (
        <Field
          label="Number of tasks"
          hint={
            count === null ? 'Enter a whole number, 0 or more.' : `${service.taskCounts.running} running now`
          }
        >
          <input
            type="number"
            min={0}
            required
            value={text}
            onInput={({ currentTarget }) => setText(currentTarget.value)}
          />
        </Field>
      )}
      {isOutdated && (
        <Notice severity="broken" title={`${spec.name} was changed after this preview`}>
          <p>Applying it now could undo that change.</p>
          <button type="button" class="button service-again" onClick={() => setAttempt(attempt + 1)}>
            Preview again
          </button>
        </Notice>
      )}
      {kind === 'rollback' && !isOutdated && !isApplying && <RollbackChanges service={service} />}
      {action !== null && (
        <div class="field" aria-live="polite">
          <span>What happens</span>
          <Loaded query={plan}>
            {({ effects }) => (
              <ul class="service-effects">
                {effects.map((effect) => (
                  <li>{effect}</li>
                ))}
              </ul>
            )}
          </Loaded>
        </div>
      )}
    </ActionDialog>
  );
}

function RollbackChanges({
  service: { spec, previousSpec = spec },
}: {
  readonly service: ServiceView;
}): JSX.Element {
  const targets = useQuery('backup-target.list', previousSpec.volumePolicies ? {} : null).data ?? [];
  const restored = keepRetention(keepScaledReplicas(previousSpec, spec), [spec], defaultAmong(targets));
  const stack = spec.labels[STACK_LABEL];
  const query = useQuery('stack.inspect', stack === undefined ? null : { stack });
  const list = ({ passwordFields }: Pick<StackView, 'passwordFields'>): JSX.Element => {
    const fields = shownServiceFields(spec, restored, passwordFields);
    return (
      <ChangeList
        changes={fields.length === 0 ? [] : [{ kind: 'service', name: spec.name, action: 'update', fields }]}
      />
    );
  };
  return stack === undefined ? list({}) : <Loaded query={query}>{list}</Loaded>;
}
