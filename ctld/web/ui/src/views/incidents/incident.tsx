import { Page } from "../../components/layout";

export function IncidentView({ id }: { id: string }) {
  return <Page title={`Incident ${id}`} />;
}
