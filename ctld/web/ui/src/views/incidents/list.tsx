import { Page } from "../../components/layout";

export function IncidentsView() {
  return <Page title="Incidents" />;
}
