from django.apps import AppConfig
from django.core import checks
from django.db.models.signals import post_migrate

from .checks import check_sqlite
from .tables import create_without_migrations


class WaybillConfig(AppConfig):
    name = "waybill.django"
    label = "waybill"

    def ready(self) -> None:
        checks.register(check_sqlite, "waybill")
        post_migrate.connect(create_without_migrations, sender=self)
